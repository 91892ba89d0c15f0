-- Moves each job's state out of the table job, into one of outbox, job_success and job_death. A job's event becomes part of its
-- row in outbox, so outbox_event keeps only the integration events.

do $$
declare
    running constant text := (select string_agg(distinct destination, ', ') from job
                               where finished_at is null and lease_until > clock_timestamp());
    -- PostgreSQL would keep most of these. A view would then lose its rows, and a trigger would fail every enqueue.
    dependents constant text := (
        select string_agg(distinct object, ', ')
          from (select pg_describe_object('pg_class'::regclass, ev_class, 0), refobjid
                  from pg_rewrite
                  join pg_depend on (classid, objid, refclassid) = (pg_rewrite.tableoid, pg_rewrite.oid, 'pg_class'::regclass)
                 union all
                select pg_describe_object(pg_trigger.tableoid, pg_trigger.oid, 0), tgrelid
                  from pg_trigger
                  join pg_proc on pg_proc.oid = tgfoid
                 where not tgisinternal and not starts_with(proname, 'tailcar_')
               ) as dependent (object, its_table)
         where its_table in ('job'::regclass, 'outbox_event'::regclass));
begin
    if dependents is not null then
        raise object_not_in_prerequisite_state using message = format(
            'the upgrade to 0.2 moves the jobs'' states out of the tables job and outbox_event, which these objects of yours use: %s. '
            'Drop them, and migrate again. Afterwards, read the states from the view tailcar_outbox.jobs', dependents);
    end if;
    if running is not null then
        raise object_in_use using message = format(
            'the upgrade to 0.2 needs a short stop, but jobs are running in: %s. Pause those destinations, wait until the jobs have '
            'ended or their leases have run out, and migrate again', running);
    end if;
    if current_setting('tailcar.long_upgrade', true) is distinct from 'on' and exists (select from job offset 1000000) then
        raise object_not_in_prerequisite_state using message =
            'the upgrade to 0.2 blocks writers while it converts the jobs, and this outbox has more than a million. '
            'Run `tailcar migrate` at a time that suits you';
    end if;
end
$$;

alter sequence outbox_event_sequence_seq rename to tailcar_order_seq;

create table outbox (
    job_id              text collate "C" not null,
    destination         text collate "C" not null,
    job_type            text collate "C" not null,
    ordering_key        text collate "C",
    trace_header        text,
    payload_bytes       integer,
    is_failure_job      boolean          not null default false,
    has_window          boolean          not null default false,
    created_at          timestamptz      not null default now(),
    enqueued_at         timestamptz      not null default clock_timestamp(),
    sequence            bigint           not null default nextval('tailcar_order_seq'),
    redrive_generation  integer          not null default 0,
    workflow_generation integer          not null default 0,
    max_attempts        integer          not null,
    max_age             interval,
    awaits_max_attempts boolean          not null default false,
    awaits_max_age      boolean          not null default false,
    turn_group          text collate "C",
    is_parked           boolean          not null default false,
    next_attempt_at     timestamptz      not null default now(),
    blocked_count       integer          not null default 0,
    deferred_count      integer          not null default 0,
    last_ending         text,
    last_error          text,
    unrunnable_count    integer,
    unrunnable_since    timestamptz,
    send_at             timestamptz,
    sent_at             timestamptz,
    send_failures       integer          not null default 0,
    send_error          text,
    return_count        integer          not null default 0,
    requeue_count       integer          not null default 0,
    last_requeued_at    timestamptz,
    send_round          integer          not null default 0,
    is_taken            boolean          not null default false,
    hidden_until        timestamptz,
    status              text             not null default 'PENDING',
    attempt_count       integer          not null default 0,
    claimed_by          uuid,
    lease_until         timestamptz
) with (fillfactor = 45, vacuum_truncate = false, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000,
        autovacuum_vacuum_cost_delay = 0);

create table job_success (
    created_at          timestamptz      not null,
    enqueued_at         timestamptz      not null,
    finished_at         timestamptz      not null,
    sent_at             timestamptz,
    ran_ms              bigint,
    max_age             interval,
    claimed_by          uuid,
    attempt_count       integer          not null,
    max_attempts        integer          not null,
    deferred_count      integer          not null,
    requeue_count       integer          not null,
    redrive_generation  integer          not null,
    workflow_generation integer          not null,
    job_id              text collate "C" not null,
    destination         text collate "C" not null,
    job_type            text collate "C" not null,
    last_error          text
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

create table job_death (
    job_id                  text collate "C" not null,
    destination             text collate "C" not null,
    job_type                text collate "C" not null,
    dead_reason             text             not null,
    last_error              text,
    last_ending             text,
    enqueued_at             timestamptz      not null,
    finished_at             timestamptz      not null,
    dismissed_at            timestamptz,
    is_cancelled_by_service boolean          not null default false,
    attempt_count           integer          not null,
    blocked_count           integer          not null,
    deferred_count          integer          not null,
    max_attempts            integer          not null,
    max_age                 interval,
    awaits_max_attempts     boolean          not null default false,
    awaits_max_age          boolean          not null default false,
    redrive_generation      integer          not null,
    workflow_generation     integer          not null,
    turn_group              text collate "C",
    send_round              integer          not null,
    sent_at                 timestamptz
) with (autovacuum_vacuum_threshold = 1000, autovacuum_vacuum_scale_factor = 0.1, autovacuum_vacuum_cost_delay = 0);

create table job_artifact (
    job_id         text collate "C" not null,
    artifact_key   text collate "C" not null,
    artifact_state text collate "C" not null generated always as ('REFERENCED') stored
);

-- Each job with the event of its current generation.
create view converted as
select job.*, case when group_name <> '' or death is not null then group_name when group_name = '' then '(no group)' end as turn_group,
       event.sequence, event.status as event_status, event.next_attempt_at as send_at, event.published_at, event.send_round,
       event.attempt_count as send_failures, event.last_error as send_error, event.return_count,
       case when job_type <> 'tailcar-event' then event.ordering_key end as ordering_key
  from job
  left join outbox_event as event on (event.job_id, event.redrive_generation) = (job.job_id, job.redrive_generation);

insert into outbox (
    job_id, destination, job_type, ordering_key, trace_header, payload_bytes, is_failure_job, has_window, created_at, enqueued_at,
    sequence, redrive_generation, workflow_generation, max_attempts, max_age, turn_group, is_parked, next_attempt_at, blocked_count,
    deferred_count, last_ending, last_error, unrunnable_count, unrunnable_since, send_at, sent_at, send_failures, send_error,
    return_count, requeue_count, last_requeued_at, send_round, status, attempt_count, claimed_by, lease_until)
select job_id, destination, job_type, coalesce(ordering_key, kept_ordering_key), trace_header, payload_bytes, death is not null,
       dataset is not null, created_at, enqueued_at, coalesce(sequence, nextval('tailcar_order_seq')), redrive_generation,
       workflow_generation, max_attempts, max_age, turn_group, ready_at is not null, coalesce(ready_at, next_attempt_at),
       blocked_count, deferred_count, case when last_error is not null or last_ending = 'process' then last_ending end, last_error,
       case when last_error is not null and last_ending in ('no_handler', 'bad_payload') then unrunnable_count end, unrunnable_since,
       case when ready_at is not null or job_type = 'tailcar-event' or event_status = 'PUBLISHED' then null
            when event_status = 'NEW' and send_at < '9999-09-09' then send_at
            else next_attempt_at
       end,
       case when ready_at is null then published_at end, coalesce(send_failures, 0), send_error, coalesce(return_count, 0),
       requeue_count, last_requeued_at, coalesce(send_round, 0), status, attempt_count, claimed_by, lease_until
  from converted
 where finished_at is null;

insert into job_success (
    created_at, enqueued_at, finished_at, sent_at, ran_ms, max_age, attempt_count, max_attempts, deferred_count, requeue_count,
    redrive_generation, workflow_generation, job_id, destination, job_type, last_error)
select created_at, enqueued_at, finished_at, published_at, ran_ms, max_age, attempt_count, max_attempts, deferred_count,
       requeue_count, redrive_generation, workflow_generation, job_id, destination, job_type, last_error
  from converted
 where finished_at is not null and dead_reason is null;

insert into job_death (
    job_id, destination, job_type, dead_reason, last_error, last_ending, enqueued_at, finished_at, dismissed_at, attempt_count,
    blocked_count, deferred_count, max_attempts, max_age, redrive_generation, workflow_generation, turn_group, send_round, sent_at)
select job_id, destination, job_type, dead_reason, last_error, last_ending, enqueued_at, finished_at, dismissed_at, attempt_count,
       blocked_count, deferred_count, max_attempts, max_age, redrive_generation, workflow_generation, turn_group,
       coalesce(send_round, 0), published_at
  from converted
 where dead_reason is not null;

insert into job_artifact (job_id, artifact_key) select job_id, artifact_key from job where artifact_key is not null;
drop view converted;

-- The fence of Citus names a column that goes. The migrator installs it again.
drop trigger if exists tailcar_fence on job;
alter table job
    drop constraint if exists job_is_valid,
    drop constraint job_artifact_fkey,
    drop status, drop attempt_count, drop max_attempts, drop blocked_count, drop deferred_count, drop next_attempt_at,
    drop claimed_by, drop lease_until, drop redrive_generation, drop artifact_state, drop max_age, drop dead_reason, drop last_error,
    drop last_requeued_at, drop requeue_count, drop dismissed_at, drop enqueued_at, drop finished_at, drop workflow_generation,
    drop ready_at, drop ran_ms, drop last_ending, drop unrunnable_count, drop unrunnable_since,
    -- An existing job has no record of its request, so it matches any repeat of its key.
    add requested_at    timestamptz,
    add requested_delay interval,
    add unset_fields    jsonb,
    reset (fillfactor);
alter table job rename kept_ordering_key to ordering_key;
drop index if exists job_by_artifact;

update job
   set ordering_key = event.ordering_key
  from outbox_event as event
 where event.job_id = job.job_id and event.event_type <> 'tailcar-event' and event.ordering_key is not null
   and job.ordering_key is null;
update job set group_name = null where group_name = '';

delete from outbox_event where event_type <> 'tailcar-event';
alter table outbox_event rename to integration_event;
alter table integration_event
    drop constraint if exists outbox_event_is_valid,
    drop event_type, drop redrive_generation, drop return_count;
alter index outbox_event_pkey rename to integration_event_pkey;
alter index outbox_event_dead rename to integration_event_dead;
alter index outbox_event_external_id rename to integration_event_external_id;
alter index outbox_event_new rename to integration_event_new;
alter index outbox_event_ordered rename to integration_event_ordered;
alter index outbox_event_retirable rename to integration_event_retirable;
create index integration_event_by_sequence on integration_event (sequence);

alter table outbox add constraint outbox_pkey primary key (job_id);
create index outbox_unsent on outbox (destination, send_at, sequence) where send_at is not null;
create index outbox_by_age on outbox (destination, enqueued_at) where enqueued_at is not null;

alter table job_success add constraint job_success_pkey primary key (created_at, job_id);
create index job_success_by_time on job_success (finished_at);

alter table job_death add constraint job_death_pkey primary key (job_id);
create index job_death_awaits_operator on job_death (destination, finished_at, job_id)
    where dead_reason <> 'STALE' and dismissed_at is null;
create index job_death_settled on job_death (coalesce(dismissed_at, finished_at)) where dead_reason = 'STALE' or dismissed_at is not null;
create index job_death_unsendable on job_death (destination) where dead_reason = 'UNSENDABLE';

alter table job_artifact
    add constraint job_artifact_pkey primary key (job_id),
    add constraint job_artifact_fkey foreign key (artifact_key, artifact_state) references artifact (key, state);
create index job_artifact_by_key on job_artifact (artifact_key);

-- Earlier releases described the old layout in comments on these tables.
do $$
declare
    described record;
begin
    for described in
        select (pg_identify_object(classoid, objoid, objsubid)).identity, case objsubid when 0 then 'table' else 'column' end as kind
          from pg_description
         where classoid = 'pg_class'::regclass and objoid in ('job'::regclass, 'integration_event'::regclass)
           and not exists (select from pg_attribute where (attrelid, attnum) = (objoid, objsubid) and attisdropped)
    loop
        execute format('comment on %s %s is null', described.kind, described.identity);
    end loop;
end
$$;

alter table lane drop expedited_until, drop expedited_sequence, add paused_at timestamptz;
alter table tailcar_retention drop trimmed_until;

-- The first statements would otherwise be planned for empty tables. A new outbox is better left unanalysed.
do $$
begin
    if exists (select from job offset 1000) then
        analyze outbox, job_success, job_death;
    end if;
end
$$;
