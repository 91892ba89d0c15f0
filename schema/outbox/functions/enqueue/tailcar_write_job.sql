-- Calls tailcar_write_rows for a job without a group.
CREATE OR REPLACE FUNCTION tailcar_write_job(
    job_id text,
    job_type text,
    destination text,
    payload jsonb,
    max_attempts integer,
    max_age interval,
    key text,
    run_at timestamp with time zone,
    ordering_key text,
    trace_header text
)
 RETURNS text
 LANGUAGE sql
    return tailcar_write_rows(job_id, job_type, destination, payload, max_attempts, max_age, key, run_at, ordering_key,
                              trace_header, null);
