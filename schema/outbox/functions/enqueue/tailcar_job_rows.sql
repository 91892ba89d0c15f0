-- Turns a JSON array of jobs into one row for each job. `place` is the job's position in the array.
CREATE OR REPLACE FUNCTION tailcar_job_rows(jobs json)
 RETURNS TABLE(
    job_id text,
    job_type text,
    destination text,
    payload jsonb,
    dataset text,
    window_start timestamp with time zone,
    window_generation integer,
    artifact_key text,
    artifact_offset bigint,
    artifact_length bigint,
    max_attempts integer,
    max_age interval,
    trace_header text,
    ordering_key text,
    place bigint,
    key text,
    run_at timestamp with time zone,
    group_name text
)
 LANGUAGE sql
 STABLE
AS $function$
    select coalesce(job_id, tailcar_job_id(job_type, identity)), job_type, destination, payload,
           "window" ->> 'dataset', ("window" ->> 'start')::timestamptz, ("window" ->> 'generation')::integer,
           artifact ->> 'key', (artifact ->> 'offset')::bigint, (artifact ->> 'length')::bigint,
           max_attempts, make_interval(secs => max_age_seconds), trace_header, ordering_key, place,
           left(coalesce(key, identity ->> 'key'), 256), run_at, "group"
      -- The jobs are parsed one by one to save memory. json_to_recordset would keep some kilobytes for each until it had read
      -- all.
      from json_array_elements(jobs) with ordinality as listed (job, place)
     cross join json_to_record(job) as asked (job_id text, job_type text, destination text, identity json, payload jsonb,
                                              "window" json, artifact json, max_attempts integer,
                                              max_age_seconds double precision, trace_header text, ordering_key text,
                                              key text, run_at timestamptz, "group" text)
$function$;
