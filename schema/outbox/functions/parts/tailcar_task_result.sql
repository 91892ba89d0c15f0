-- Returns what Django's get_result shows of a task, as a JSON object, or null if there is no such task. A writer may not read the
-- payloads of other jobs, so the job must look like a task: its type is a dotted path, and its payload has only args and kwargs.
--
-- A claim's token holds the start of its attempt. 0.2 stored none for an attempt that has failed, so its end stands in.
CREATE OR REPLACE FUNCTION tailcar_task_result(result_id text)
 RETURNS json
 LANGUAGE plpgsql
 STABLE SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    id constant text collate "C" := tailcar_full_id(result_id);
begin
    return (
        select json_build_object(
                   'job_type', job.job_type, 'destination', job.destination, 'payload', job.payload, 'result', job.result,
                   'state', tailcar_state(job.status, tailcar_due_at(job.enqueued_at), job.dead_reason, job.dismissed_at),
                   'dead_reason', job.dead_reason, 'last_error', job.last_error, 'errors', failures.errors,
                   'attempts', job.attempt_count, 'steps', coalesce(step.step, 0),
                   'enqueued_at', date_part('epoch', job.created_at), 'run_after', date_part('epoch', job.requested_at),
                   'started_at', least(failures.first_at, claims.of_step, claims.of_job),
                   'last_attempted_at', coalesce(claims.of_job, greatest(failures.last_at, claims.of_step)),
                   'finished_at', date_part('epoch', job.finished_at))
          from tailcar_job_detail as job
          left join job_success as success on (success.created_at, success.job_id) = (job.created_at, job.job_id)
          left join job_step as step on step.job_id = job.job_id
         cross join lateral (
               select tailcar_claimed_ms(coalesce(job.claimed_by, success.claimed_by)) / 1000.0,
                      tailcar_claimed_ms(step.claimed_by) / 1000.0) as claims (of_job, of_step)
         cross join lateral (
               select coalesce(json_agg(error order by redrive_generation, attempt), '[]'),
                      date_part('epoch', min(coalesce(started_at, failed_at))), date_part('epoch', max(coalesce(started_at, failed_at)))
                 from job_failure
                where job_failure.job_id = id) as failures (errors, first_at, last_at)
         where job.job_id = id and job.job_type like '%.%'
           and case when jsonb_typeof(job.payload -> 'args') = 'array' and jsonb_typeof(job.payload -> 'kwargs') = 'object'
                    then job.payload - 'args' - 'kwargs' = '{}'
               end);
end
$function$;
