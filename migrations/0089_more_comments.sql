-- Rewrites the comments on tables and columns that assumed knowledge which a new reader lacks.

comment on table collection_window is
    'Each row is a window: one past minute of a dataset, for a pipeline that collects data by the minute, as the market does. '
    'Other pipelines leave the table empty. A correction of the data raises the generation of the window, which makes the '
    'jobs of its older generations stale.';
comment on column collection_window.content_digest is
    'The SHA-256 of the price bars of the window, after parsing. It does not depend on how the source formatted them, so '
    'collecting the same bars again is no correction.';
comment on column collection_window.artifact_key is
    'The S3 object that holds the raw input from which the window''s current generation was parsed. It is null if the minute '
    'has no data.';
comment on column collection_window.artifact_state is
    'This column exists only for the foreign key to artifact. It is REFERENCED whenever artifact_key is set, so no writer can '
    'point a window at an object that is still being written (PENDING) or is being deleted (RECLAIMED).';
comment on column collection_window.backfilled is
    'True if a backfill stored the window. A backfill loads history, and enqueues no jobs for it.';

comment on column job.job_id is
    'If the job was enqueued with a key, or with an identity (a key made of several named fields), its id is the SHA-256 of '
    'its type and that key or identity, as canonical JSON. So the same work gets the same id from every writer. Any other job '
    'gets a random id from tailcar_random_id.';
comment on column job.deferred_count is
    'How often the job was snoozed in this redrive generation, for example because its handler returned the answer "later" or '
    '"busy". A snooze uses up no attempt.';
comment on column job.claimed_by is
    'The token of the current claim, or null if the job is not claimed. Each claim gets a new token, so a consumer that has '
    'lost its claim cannot end the job. The token normally comes from tailcar_claim_token and contains the time of the claim. '
    'Consumers of 0.1.0, and claims from before migration 0054, use a random token without a time.';
comment on column job.workflow_generation is
    'A job can start a workflow in another service, such as Temporal, and the workflow''s id ends in this number. A redrive '
    'normally leaves the number unchanged, so that the job cannot start a second workflow under a new id. The number is set '
    'to the new redrive_generation only if the job certainly started none: it died of WORKFLOW_CONFLICT, or of '
    'WORKFLOW_REFUSED at its only try with that id. A redrive also updates the number if an older release has used another id '
    '(see keeps_workflow and tailcar_carry_workflow).';
comment on column job.keeps_workflow is
    'This says which number ends the id of the workflow that a redriven job starts in another service: workflow_generation if '
    'true, and redrive_generation if false. Each redrive resets it to false, and the first claim after that sets it to true. '
    'Older releases do not set it, and always use redrive_generation. If one of them claims the job first, later consumers '
    'must use the same id, or the workflow could start twice.';
comment on column job.kept_ordering_key is
    'A job''s ordering_key, which the relay sends as the SQS message group, is normally stored only in its row of '
    'outbox_event. That row is deleted if it is still unsent when the job is cancelled, expires or dies while parked. The key '
    'is then saved here, so that a redrive or a reschedule can give the new event the same one.';
comment on column job.last_ending is
    'How the attempt that wrote last_error ended: failed, snoozed, or no_handler if the consumer did not know the job''s '
    'type. If the attempt was interrupted and did not count, the value is the cause: lock, connection, shutdown, deadline (it '
    'ran out of time) or other. The value process means that a worker''s child process died or stalled. Two values isolate '
    'the next attempt from other jobs: after deadline it gets a Lambda invocation to itself, and after process a child '
    'process. Read this column through tailcar_last_ending, which also understands rows of older releases.';
comment on column job.death is
    'This is set only for a failure job, which is enqueued when another job dies. It holds the job_id and redrive_generation '
    'of the job that died, with the reason and the error of its death.';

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

comment on column tailcar_throughput.succeeded is
    'How many jobs succeeded and how many integration events were sent in this minute, added together for each destination.';
comment on column tailcar_throughput.failed is
    'How many attempts failed in this minute, for each destination.';

comment on column tailcar_type_throughput.failed is
    'How many attempts failed in the period. A job that failed several times counts each time.';

comment on table outbox_event is
    'Each row is a message to deliver. Most tell a consumer to run a job, and are written in the same transaction as that '
    'job. The others are integration events, which tailcar_publish writes for other services. The relay sends an event to '
    'SQS, or a worker takes it directly from here. docs/decisions/0001-outbox-shape.md gives the reasons for the design of '
    'this table.';

comment on column artifact.deleted_at is
    'When the sweeper first deleted the object from S3, or null if it has not yet. The row stays after that, because the '
    'sweeper deletes the object a second time in case an upload finished late.';

comment on column lane.expedited_until is
    'tailcar_expedite moves the jobs of crashed workers to the front of a backlog, and reads through the due events to find '
    'them. This column and expedited_sequence are the next_attempt_at and sequence up to which it has read, so that the next '
    'call, by any worker, continues from there.';

comment on column quarantined_message.queue is
    'The ARN of the queue from which the message was read, or the empty string if the SQS record named none.';

comment on column tailcar_backlog.survey is
    'The result of tailcar_survey, which counts the backlog''s jobs by type and by what they are doing or waiting for. It is '
    'stored only for a backlog of 2,000 jobs or more, which is too large to read again for each console page or request for '
    'metrics.';

comment on column tailcar_bookmark.notes_seen is
    'The snapshot in which tailcar_admit read the destination''s rows in tailcar_group_note. It deleted all that it saw, so '
    'later calls need to read only the notes of transactions that this snapshot could not see. It is null if there were too '
    'many notes for one call.';

comment on column tailcar_runner.stacks_changed_at is
    'When the column stacks last changed. A stack whose relay has not run could be mistaken for a deleted one. For a few '
    'minutes after this time it is not, because CloudFormation may still be creating it.';

comment on column tailcar_turn.place is
    'The job''s position in its group, where lower numbers go first. It is normally copied from outbox_event.sequence of the '
    'job''s first event, and a redrive does not change it.';
