-- Builds the row of job_success for a job's row in the outbox. run_ms is how many milliseconds the job ran. If it is null, the time
-- since the claim is used. The planner inlines this function.
CREATE OR REPLACE FUNCTION tailcar_success_of(state outbox, run_ms bigint, result jsonb DEFAULT NULL::jsonb)
 RETURNS job_success
 LANGUAGE sql
AS $function$
    select row(state.created_at, state.enqueued_at, clock_timestamp(), state.sent_at,
               coalesce(run_ms, (date_part('epoch', clock_timestamp()) * 1000)::bigint - tailcar_claimed_ms(state.claimed_by)),
               state.max_age, state.claimed_by, greatest(state.attempt_count, 1), state.max_attempts, state.deferred_count,
               state.requeue_count, state.redrive_generation, state.workflow_generation, state.job_id, state.destination,
               state.job_type, state.last_error, state.parent_id, state.part_size, result)::job_success
$function$;
