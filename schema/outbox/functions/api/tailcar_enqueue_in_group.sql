-- Written by `make prepare`. To change it, add a migration.

-- tailcar_enqueue_job, for a job of this group.
CREATE FUNCTION tailcar_enqueue_in_group(
    group_name text,
    job_type text,
    payload jsonb DEFAULT '{}'::jsonb,
    key text DEFAULT NULL::text,
    destination text DEFAULT NULL::text,
    max_attempts integer DEFAULT NULL::integer,
    max_age interval DEFAULT NULL::interval,
    run_at timestamp with time zone DEFAULT NULL::timestamp with time zone,
    OUT job_id text,
    OUT outcome text
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    error constant text := tailcar_group_error(group_name);
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    select * into job_id, outcome from tailcar_enqueue_job(job_type, payload, key, destination, max_attempts, max_age, run_at);
    if outcome = 'CREATED' and group_name is not null then
        update job
           set group_name = group_name, ready_at = job.next_attempt_at, next_attempt_at = tailcar_parked()
         where job.job_id = job_id collate "C";
    end if;
end
$function$;
