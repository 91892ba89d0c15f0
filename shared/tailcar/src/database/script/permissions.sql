-- The statements that give the installation's roles the permissions they lack. The first two lists are the only place that says
-- what each may do. Taking a permission away also needs a migration that revokes it.
--
-- A dump has no roles. On a new server pg_restore therefore skips every access list that names one, and with it the
-- revoke that kept PUBLIC from a function. Only PostgreSQL's defaults are revoked here, never a user's grant.
--
-- Objects that do not exist are skipped: after a rollback this runs on the schema of a later release.
with on_tables (component, privileges, tables, columns) as (values
    ('collector', '{select, insert}', '{artifact}', null),
    ('collector', '{update}', '{artifact}', '{state}'),
    ('collector', '{select, insert}', '{collection_window}', null),
    ('collector', '{update}', '{collection_window}', '{generation, content_digest, bar_count, artifact_key, corrected_at}'),
    ('collector', '{select, insert}', '{job, outbox_event}', null),
    ('collector', '{select}', '{tailcar_job_type}', null),
    ('inbox', '{select}', '{tailcar_job_type}', null),
    ('inbox', '{select, insert}', '{artifact}', null),
    ('inbox', '{update}', '{artifact}', '{state}'),
    ('inbox', '{select, insert}', '{job, outbox_event}', null),
    ('relay', '{select}', '{outbox_event}', null),
    ('relay', '{update}', '{outbox_event}', '{status, published_at, attempt_count, next_attempt_at, last_error}'),
    ('relay', '{select, insert}', '{lane}', null),
    ('relay', '{update}', '{lane}', '{lease_token, lease_until, failure_count, retry_at, last_error, watched_until, worker_token}'),
    ('consumer', '{select, insert}', '{job}', null),
    ('consumer', '{update}', '{job}', '{status, attempt_count, blocked_count, deferred_count, next_attempt_at, claimed_by,
        lease_until, dead_reason, last_error, finished_at, ran_ms, last_ending, max_attempts, max_age}'),
    ('consumer', '{select, insert}', '{outbox_event}', null),
    ('consumer', '{select, insert}', '{job_failure}', null),
    ('consumer', '{select, insert}', '{artifact}', null),
    ('consumer', '{update}', '{artifact}', '{state}'),
    ('consumer', '{select}', '{collection_window}', null),
    ('consumer', '{update}', '{collection_window}', '{backfilled}'),
    ('consumer', '{select}', '{lane, tailcar_job_type}', null),
    ('consumer', '{insert}', '{lane}', '{destination, pause_count, paused_until}'),
    ('consumer', '{update}', '{lane}', '{pause_count, paused_until, paused_by}'),
    ('consumer', '{select, insert, update, delete}', '{tailcar_start_failure}', null),
    ('consumer', '{insert}', '{quarantined_message}', null),
    ('consumer', '{select, insert, update}', '{tailcar_received_queue}', null),
    ('api', '{select}', '{tailcar_received_queue}', null),
    ('operator', '{select}', '{tailcar_received_queue}', null),
    ('monitor', '{select}', '{tailcar_received_queue}', null),
    ('dead_letter', '{select}', '{job}', null),
    ('dead_letter', '{update}', '{job}', '{last_error}'),
    ('dead_letter', '{select}', '{outbox_event}', null),
    ('dead_letter', '{update}', '{outbox_event}', '{status, send_round, published_at, attempt_count, next_attempt_at,
        dead_reason, last_error, return_count}'),
    ('dead_letter', '{select}', '{lane}', null),
    ('dead_letter', '{select, insert}', '{quarantined_message}', null),
    ('dead_letter', '{update}', '{quarantined_message}', '{last_seen_at}'),
    ('reconciler', '{select}', '{job}', null),
    ('reconciler', '{update}', '{job}', '{last_requeued_at, requeue_count}'),
    ('reconciler', '{select}', '{outbox_event}', null),
    ('reconciler', '{insert}', '{outbox_event}', '{event_id, job_id, event_type, destination, redrive_generation, body,
        trace_header, send_round}'),
    ('reconciler', '{update}', '{outbox_event}', '{status, send_round, published_at, attempt_count, next_attempt_at,
        last_error}'),
    ('reconciler', '{select, insert, update, delete}', '{tailcar_schedule}', null),
    ('reconciler', '{select, insert, update, delete}', '{tailcar_throughput}', null),
    ('reconciler', '{select}', '{job_failure}', '{job_id, failed_at}'),
    ('reconciler', '{select}', '{job_failure}', null),
    ('reconciler', '{select, insert, update}', '{tailcar_job_type, tailcar_runner}', null),
    ('sweeper', '{select, insert, delete}', '{artifact}', null),
    ('sweeper', '{update}', '{artifact}', '{state, delete_at, deleted_at}'),
    ('janitor', '{select, delete}', '{job, outbox_event}', null),
    ('janitor', '{update}', '{job, outbox_event}', '{last_error}'),
    ('janitor', '{select, delete}', '{quarantined_message}', null),
    ('janitor', '{update}', '{quarantined_message}', '{detail}'),
    ('monitor', '{select}', '{job, outbox_event, lane, collection_window, quarantined_message}', null),
    ('monitor', '{select}', '{job_failure, tailcar_start_failure}', null),
    ('operator', '{select}', '{job}', null),
    ('operator', '{update}', '{job}', '{status, redrive_generation, attempt_count, blocked_count, deferred_count,
        next_attempt_at, claimed_by, lease_until, dead_reason, last_error, last_requeued_at, requeue_count, dismissed_at,
        enqueued_at, finished_at}'),
    ('operator', '{select, insert}', '{outbox_event, operator_action}', null),
    ('operator', '{update}', '{outbox_event}', '{redrive_generation, status, send_round, attempt_count, next_attempt_at,
        dead_reason, last_error, published_at, created_at}'),
    ('operator', '{update}', '{lane}', '{pause_count, paused_until, paused_by}'),
    ('operator', '{select}', '{artifact, collection_window, job_failure, lane, quarantined_message}', null),
    ('api', '{select}', '{job, job_failure, outbox_event, lane, quarantined_message, operator_action, collection_window}',
        null),
    ('api', '{select}', '{tailcar_throughput, tailcar_start_failure, tailcar_job_type}', null),
    ('operator', '{select}', '{tailcar_throughput, tailcar_start_failure, tailcar_job_type}', null),
    ('reconciler', '{select, insert, update}', '{tailcar_limit}', null),
    ('collector', '{select, insert, update}', '{tailcar_limit}', null),
    ('relay', '{select}', '{tailcar_bookmark}', null),
    ('relay', '{select}', '{tailcar_turn, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission}', null),
    ('monitor', '{select}', '{tailcar_turn, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission}', null),
    ('api', '{select}', '{tailcar_turn, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission}', null),
    ('operator', '{select}', '{tailcar_turn, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission}', null),
    ('janitor', '{select, insert, update}', '{tailcar_retention}', null),
    ('api', '{select}', '{tailcar_retention}', null),
    ('operator', '{select}', '{tailcar_retention}', null),
    ('relay', '{select, insert, update}', '{tailcar_wake_up}', null),
    ('operator', '{select}', '{tailcar_wake_up}', null),
    ('consumer', '{select, insert, update}', '{tailcar_worker}', null),
    ('janitor', '{select, delete}', '{tailcar_worker}', null),
    ('janitor', '{update}', '{tailcar_worker}', '{has_stopped}'),
    ('api', '{select}', '{tailcar_worker}', null),
    ('operator', '{select}', '{tailcar_worker}', null),
    ('relay', '{update}', '{lane}', '{expedited_until, expedited_sequence}'),
    ('reconciler', '{select, insert, update, delete}', '{tailcar_type_throughput}', null),
    ('reconciler', '{select, insert, delete}', '{tailcar_backlog}', null),
    ('api', '{select}', '{tailcar_type_throughput, tailcar_backlog, tailcar_schedule}', null),
    ('operator', '{select}', '{tailcar_type_throughput, tailcar_backlog, tailcar_schedule}', null),
    ('monitor', '{select}', '{tailcar_backlog}', null),
    ('monitor', '{select}', '{operator_action, tailcar_job_type, tailcar_throughput, tailcar_type_throughput, tailcar_worker}', null),
    ('reconciler', '{select}', '{tailcar_turn}', null),
    ('reconciler', '{select}', '{tailcar_hold}', null),
    ('collector', '{select}', '{tailcar_hold}', null),
    ('api', '{select}', '{tailcar_host, tailcar_hold, tailcar_worker_destination}', null),
    ('operator', '{select}', '{tailcar_host, tailcar_hold, tailcar_worker_destination}', null),
    ('monitor', '{select}', '{tailcar_host, tailcar_hold, tailcar_worker_destination}', null),
    ('relay', '{select}', '{tailcar_worker_destination}', null),
    ('janitor', '{select}', '{tailcar_worker_destination}', null)
),
-- PUBLIC may execute none of these.
on_functions (signature, callers) as (values
    ('tailcar_enqueue(json, boolean)', '{writer}'),
    ('tailcar_insert_jobs_as_owner(json)', '{writer, reconciler}'),
    ('tailcar_write_job_as_owner(text, text, text, jsonb, integer, interval, text, timestamptz, text, text)', '{writer, reconciler}'),
    ('tailcar_job_state(text)', '{writer, collector, inbox, consumer}'),
    ('tailcar_cancel_job(text)', '{writer, collector, inbox, consumer, operator}'),
    ('tailcar_cancel(text, boolean)', '{operator}'),
    ('tailcar_reschedule_job(text, timestamptz)', '{writer, collector, inbox, consumer}'),
    ('tailcar_wait_in_outbox(text, text, integer, text, timestamptz)', '{consumer}'),
    ('tailcar_claim(text, text, interval, text[])', '{consumer}'),
    ('tailcar_finish(text, uuid)', '{consumer}'),
    ('tailcar_fail(text, uuid, text, text, interval, text)', '{consumer}'),
    ('tailcar_enqueue_in_group(text, text, jsonb, text, text, integer, interval, timestamptz)',
        '{writer, collector, inbox, consumer}'),
    ('tailcar_limits_groups_as_owner(text)', '{writer, inbox, consumer}'),
    ('tailcar_admit(text)', '{relay}'),
    ('tailcar_has_open_writers()', '{relay}'),
    ('tailcar_expects_work(text[], text[], interval)', '{relay}'),
    ('tailcar_hold_back(text[])', '{relay}'),
    ('tailcar_pause_group(text, uuid, integer, integer, interval, text)', '{consumer}'),
    ('tailcar_park_if_barred(text, text, text)', '{consumer}'),
    ('tailcar_may_bar(text)', '{consumer}'),
    ('tailcar_lapse(text)', '{consumer}'),
    ('tailcar_restore_turns(text[])', '{reconciler}'),
    ('tailcar_expire_jobs(text, timestamptz, timestamptz)', '{reconciler}'),
    ('tailcar_line_up()', '{}'),
    ('tailcar_number_event()', '{}'),
    ('tailcar_enqueue_failure_job()', '{}'),
    ('tailcar_delete_unsent_event()', '{}'),
    ('tailcar_publish(text, text, json, text, text)', '{writer, collector, inbox, consumer}'),
    ('tailcar_finish_event()', '{}'),
    ('tailcar_delete_events()', '{}'),
    ('tailcar_bury(text[], integer[], text[], text[], text)', '{relay}'),
    ('tailcar_start_smoke(text, text[], text, integer)', '{operator}'),
    ('tailcar_end_smoke(text, text[])', '{operator}'),
    ('tailcar_delete_jobs(text[], bigint, text, text)', '{operator}'),
    ('tailcar_copy_job(text, jsonb, bigint, text, text)', '{operator}'),
    ('tailcar_lagging_sequences(bigint)', '{api, operator, monitor}'),
    ('tailcar_renew_holds(uuid, jsonb, interval, interval)', '{reconciler, collector}'),
    ('tailcar_was_deleted(text)', '{consumer, dead_letter}'),
    ('tailcar_wait_for_release(text, uuid, integer, integer, text, text)', '{consumer}'),
    ('tailcar_record_retention(interval, text)', '{janitor}'),
    ('tailcar_audit_limit()', '{}')
),
roles (role) as (
    select rolname::text
      from pg_roles
     where rolname in (select tailcar_role(unnest(components)))
),
record as (
    select oid::regclass as name, relnamespace::regnamespace as schema, relacl from pg_class where oid = '_sqlx_migrations'::regclass
),
functions as (
    select pg_proc.oid::regprocedure as name, proname, proacl, callers::text[],
           -- PostgreSQL's default entry for PUBLIC leads the list. One that a user granted later follows the owner's.
           proacl is null or proacl[1]::text like '=%' as open_by_default
      from on_functions
     cross join record
      join pg_proc on pg_proc.oid = to_regprocedure(format('%s.%s', schema, signature))
),
wanted (role, privilege, target, acl) as (
    select tailcar_role(component), privilege, concat('(' || quote_ident(attname) || ') ', 'on ', pg_class.oid::regclass),
           case when columns is null then relacl else attacl end
      from on_tables
     cross join unnest(privileges::text[]) as privilege
      join pg_class on relname = any(tables::name[]) and relnamespace = (select schema from record)
      left join pg_attribute on attrelid = pg_class.oid and attname = any(columns::name[])
     where columns is null or attname is not null
    union all
    select tailcar_role(unnest(callers)), 'execute', format('on function %s', name), proacl from functions
    union all
    select role, 'select', format('on %s', name), relacl from record, roles
)
select format('grant %s %s to %I', privilege, target, role)
  from wanted
  join roles using (role)
 where not exists (select from aclexplode(acl) where grantee = to_regrole(role) and lower(privilege_type) = privilege)
union all
-- A restore without permissions has lost this one.
select 'grant usage on schema tailcar_outbox to public'
  from pg_namespace
 where nspname = 'tailcar_outbox' and nspacl is null
union all
select format('grant usage on schema %s to %I', schema, role)
  from record, roles, pg_namespace
 where oid = schema and nspacl is not null and not has_schema_privilege(role, schema, 'usage')
union all
-- Some databases withhold PostgreSQL's default from new functions. These run with their caller's permissions.
select format('grant execute on function %s to %I', oid::regprocedure, role)
  from record, roles, pg_proc
 where pronamespace = schema and starts_with(proname, 'tailcar_') and not prosecdef
   and not has_function_privilege(role, oid, 'execute')
union all
select format('revoke execute on function %s from public', name) from functions where open_by_default
union all
-- Only at a first installation, or if a restore has lost the revokes. Otherwise a user has opened the schema again on purpose.
select format('revoke create on schema %s from public', schema)
  from record, functions
 where proname = 'tailcar_bury' and open_by_default and has_schema_privilege('public', schema, 'create')
