-- Claims the job that a message names, so that a consumer in any language can run it. `action` is RUN if the caller now
-- holds the job. Otherwise it tells the caller to DELETE the message or to KEEP it in the queue. Further details of the
-- job are returned in the setting tailcar.job. docs/protocol.md explains the protocol.
CREATE OR REPLACE FUNCTION tailcar_claim(
    destination text,
    message text,
    lease interval,
    job_types text[] DEFAULT NULL::text[],
    OUT action text,
    OUT job_id text,
    OUT token uuid,
    OUT job_type text,
    OUT payload jsonb,
    OUT key text,
    OUT attempt integer,
    OUT max_attempts integer,
    OUT deferrals integer,
    OUT enqueued_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    asked    constant record := tailcar_read_message(message);
    answered record;
    won      job;
begin
    if lease not between interval '1 microsecond' and interval '1 day' then
        raise invalid_parameter_value using message = 'lease is not above zero and at most a day';
    end if;
    select * into answered from tailcar_claim_jobs(destination, array[asked.job_id], array[asked.generation], lease, true);
    job_id := asked.job_id;
    won := answered.claimed;

    if answered.answer = 'early' then
        -- The job is not allowed to run now. So tailcar_resend has its event sent again when the job is due, and this message can
        -- be deleted. A message of the smoke test stays in the queue instead, because that test purges the queue to simulate a
        -- lost message.
        --
        -- An early job can already be overdue, for example if the caller has passed a null lease because it has no time left. Its
        -- event is then made due now, and not at the job's time in the past. Events are sent in the order in which they are due,
        -- so it goes behind those that are already waiting.
        select case when job.job_type = 'tailcar-smoke' then 'KEEP'
                    when tailcar_resend(job.job_type, job.job_id, redrive_generation, greatest(next_attempt_at, now())) then 'DELETE'
                    else 'KEEP'
               end
          into action
          from job
         where job.job_id = asked.job_id;
    elsif answered.answer in ('unmatched', 'held') then
        action := 'KEEP';
    elsif answered.answer <> 'won' then
        action := 'DELETE';
    elsif won.job_type = 'tailcar-smoke' then
        perform tailcar_complete(array[won.job_id], array[won.claimed_by], array[won.attempt_count], array[won.redrive_generation],
                                 null);
        action := 'DELETE';
    elsif won.job_type <> all(job_types) then
        action := (tailcar_fail(won.job_id, won.claimed_by, 'unrunnable',
                                pg_catalog.format('the pipeline has no handler for %s jobs in %s', won.job_type, won.destination),
                                reason => 'UNKNOWN_JOB_TYPE')).action;
        select * into won from job where job.job_id = asked.job_id;
    else
        select 'RUN', won.claimed_by, won.job_type, won.payload, won.job_key, won.attempt_count, won.max_attempts,
               won.deferred_count, won.enqueued_at
          into action, token, job_type, payload, key, attempt, max_attempts, deferrals, enqueued_at;
    end if;
    perform set_config('tailcar.job', pg_catalog.json_build_object(
        'job_type', won.job_type, 'group', nullif(won.group_name, ''), 'trace_header', won.trace_header,
        'dead_reason', won.dead_reason, 'last_error', won.last_error, 'death', won.death)::text, true);
end
$function$;
