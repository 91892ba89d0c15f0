-- Enqueues a job that runs once all of its `parts` have ended, in the caller's transaction. The outcome is CREATED, or KNOWN if the
-- request repeats an existing parent, and no part was written. docs/reference.md lists the fields of a part.
CREATE OR REPLACE FUNCTION tailcar_enqueue_parent(
    job_type text,
    payload jsonb DEFAULT '{}'::jsonb,
    key text DEFAULT NULL::text,
    parts json DEFAULT '[]'::json,
    dead_parts text DEFAULT 'hold'::text,
    group_name text DEFAULT NULL::text,
    OUT job_id text,
    OUT outcome text
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    difference text;
begin
    perform tailcar_reject_job(coalesce(tailcar_job_error(job_type, payload), tailcar_payload_error(payload),
                                        tailcar_jobs_error(parts, 'parts', 1)));
    select * into job_id, outcome, difference
      from tailcar_insert_parts(null, json_build_array(json_build_object(
               'job_type', job_type, 'payload', payload, 'key', key, 'group', group_name, 'parts', parts, 'dead_parts', dead_parts)));
    if difference is not null then
        perform tailcar_enqueue_conflict(format('the %s job with the key %s', to_json(job_type), to_json(left(key, 200))), difference);
    end if;
end
$function$;
