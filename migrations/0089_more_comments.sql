-- Rewrites the comments on tables and columns that assumed knowledge which a new reader lacks.

comment on table collection_window is
    'Each row is a window: one past minute of a dataset, for a pipeline that collects data by the minute, as the market does. '
    'Other pipelines leave the table empty. A correction of the data raises the generation of the window, which makes the '
    'jobs of its older generations stale.';
comment on column collection_window.content_digest is
    'The SHA-256 of the price bars of the window, after parsing. It does not depend on how the source formatted them, so '
    'collecting the same bars again is no correction.';
comment on column collection_window.backfilled is
    'True if a backfill stored the window. A backfill loads history, and enqueues no jobs for it.';

comment on column job.workflow_generation is
    'A job can start a workflow in another service, such as Temporal. The id of that workflow ends in this number, which is '
    'the last redrive generation in which the job may have started it. A redrive normally keeps the number, so that the '
    'workflow is not started twice (see tailcar_carry_workflow).';

comment on column tailcar_limit.quiet is
    'This is set for the limit called latest, which debounces jobs: of the waiting jobs of one type in a group, only the '
    'newest runs. It runs once no further job has been enqueued for this long, or at_most after the first was enqueued, '
    'whichever comes first.';

comment on column tailcar_admission.version is
    'This number comes from the same sequence as tailcar_group_bookmark.bookmark_id. The live rows of a group all have a '
    'higher number than its bookmark, so a search of the primary key can start there and skip older dead rows. The key would '
    'therefore allow several rows for one group and time, but tailcar_add_counts keeps only one.';

comment on column tailcar_group_look.version is
    'This number comes from the same sequence as tailcar_group_bookmark.bookmark_id. The live row of a group has a higher '
    'number than its bookmark, so a search of the primary key can start there and skip older dead rows. The key would '
    'therefore allow several rows for one group, but tailcar_admit, the only writer, keeps only one.';

comment on column tailcar_wake_up.holder is
    'The invocation of the relay that is on duty, or null if none is. The value is the id of the wake-up message that started '
    'the invocation, or a random id if a schedule did.';
comment on column tailcar_wake_up.received is
    'This count rises whenever a wake-up starts an invocation of the relay. The invocation on duty may exit only if the count '
    'has not changed since it began its last check for work. Otherwise it could miss the job that a new wake-up announced.';

comment on column tailcar_worker.state is
    'The state that the worker last reported: starting, running, stopping or in_trouble. Workers before 0.1.4 leave it null.';

comment on column tailcar_throughput.failed is
    'How many attempts failed in this minute, for each destination.';

comment on column tailcar_type_throughput.failed is
    'How many attempts failed in the period. A job that failed several times counts each time.';

comment on table outbox_event is
    'Each row is a message to deliver. Most tell a consumer to run a job, and are written in the same transaction as that '
    'job. The others are integration events, which tailcar_publish writes for other services. The relay sends an event to '
    'SQS, or a worker takes it directly from here. docs/decisions/0001-outbox-shape.md gives the reasons for the design of '
    'this table.';
