-- Inserts one job with its row in the outbox. Returns CREATED, KNOWN if the request repeats an existing job, or else what differs
-- from that job (see tailcar_difference). A null destination, max_attempts or max_age comes from the job type.
--
-- It is the short cut of tailcar_insert_jobs_as_owner for a single job that has neither an artifact nor a window. Both run as
-- their owner, so that a writer can enqueue jobs without being allowed to read any.
CREATE OR REPLACE FUNCTION tailcar_write_job_as_owner(
    job_id text,
    job_type text,
    destination text,
    payload jsonb,
    max_attempts integer,
    max_age interval,
    key text,
    run_at timestamp with time zone,
    ordering_key text,
    trace_header text,
    group_name text,
    unset_fields jsonb
)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    moment constant timestamptz := clock_timestamp();
    due_at timestamptz;
    bytes  integer;
begin
    if not tailcar_payload_is_small(payload) then
        bytes := tailcar_payload_bytes(payload);
    end if;
    if run_at is not null then
        due_at := tailcar_due_at(run_at);
    end if;

    with written as (
        insert into job as job (job_id, job_type, destination, payload, payload_bytes, unset_fields, job_key, group_name,
                                ordering_key, trace_header, requested_at, requested_delay)
        values (job_id, job_type,
                tailcar_checked_destination(
                    job_id, job_type, max_attempts, max_age,
                    coalesce(destination, (select known.destination from tailcar_job_type as known
                                            where known.job_type = job_type collate "C"), job_type)),
                payload, bytes, unset_fields, left(key, 256), group_name, ordering_key, trace_header,
                coalesce(due_at, moment), due_at - moment)
            on conflict do nothing
        returning job.destination as queue
    )
    insert into outbox (job_id, destination, job_type, ordering_key, trace_header, payload_bytes, enqueued_at, max_attempts, max_age,
                        awaits_max_attempts, awaits_max_age, turn_group, is_parked, next_attempt_at, send_at)
    select job_id, queue, job_type, ordering_key, trace_header, bytes, coalesce(due_at, moment),
           coalesce(max_attempts, known.max_attempts, tailcar_default_attempts()), coalesce(max_age, known.max_age),
           max_attempts is null and known.job_type is null, max_age is null and known.job_type is null,
           line.name, line.name is not null, coalesce(due_at, now()), case when line.name is null then coalesce(due_at, now()) end
      from written
      left join tailcar_job_type as known on known.job_type = job_type collate "C"
      left join tailcar_limit as rule on rule.destination = queue
     cross join lateral (select tailcar_turn_group(group_name, job_type, rule)) as line (name);
    if found then
        return 'CREATED';
    end if;
    -- A destination that was taken from the job type is not compared, since the type may have had another one when the job was first
    -- enqueued.
    return coalesce(tailcar_difference(job_id, job_type,
                                       coalesce(destination, (select job_type where not exists (
                                           select from tailcar_job_type as known where known.job_type = job_type collate "C"))),
                                       payload, group_name, due_at),
                    'KNOWN');
end
$function$;
