-- Enqueues a job that runs once all of its `parts` have ended, in the caller's transaction. The outcome is CREATED, or KNOWN if the
-- request repeats an existing parent, and no part was written. docs/reference.md lists the fields of a part.
CREATE OR REPLACE FUNCTION tailcar_enqueue_parent(
    job_type text,
    payload jsonb DEFAULT '{}'::jsonb,
    key text DEFAULT NULL::text,
    parts json DEFAULT '[]'::json,
    dead_parts text DEFAULT 'hold'::text,
    group_name text DEFAULT NULL::text,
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
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    difference text;
begin
    perform tailcar_reject_job(coalesce(tailcar_job_error(job_type, payload, key, destination, max_attempts, max_age, group_name),
                                        tailcar_payload_error(payload), tailcar_jobs_error(parts, 'parts', 1)));
    select * into job_id, outcome, difference
      from tailcar_insert_parts(null, json_build_array(json_build_object(
               'job_type', job_type, 'payload', payload, 'key', key, 'group', group_name, 'parts', parts, 'dead_parts', dead_parts,
               'destination', destination, 'max_attempts', max_attempts, 'run_at', run_at,
               'max_age_seconds', ceil(extract(epoch from max_age)))));
    if difference is not null then
        perform tailcar_enqueue_conflict(format('the %s job with the key %s', to_json(job_type), to_json(left(key, 200))), difference);
    end if;
end
$function$;

-- The same with jsonb. The first argument is varchar, which PostgreSQL likes less than text. So a bare literal chooses the
-- function above, and is not ambiguous.
CREATE OR REPLACE FUNCTION tailcar_enqueue_parent(
    job_type character varying,
    payload jsonb DEFAULT '{}'::jsonb,
    key text DEFAULT NULL::text,
    parts jsonb DEFAULT '[]'::jsonb,
    dead_parts text DEFAULT 'hold'::text,
    group_name text DEFAULT NULL::text,
    destination text DEFAULT NULL::text,
    max_attempts integer DEFAULT NULL::integer,
    max_age interval DEFAULT NULL::interval,
    run_at timestamp with time zone DEFAULT NULL::timestamp with time zone,
    OUT job_id text,
    OUT outcome text
)
 RETURNS record
 LANGUAGE sql
    return tailcar_enqueue_parent(job_type::text, payload, key, parts::json, dead_parts, group_name, destination, max_attempts, max_age, run_at);
