-- Returns the value that a preview stores to detect later that a job has changed. The value changes if the job is redriven, or is
-- deleted and enqueued again with the same id.
CREATE OR REPLACE FUNCTION tailcar_job_version(created_at timestamp with time zone, redrive_generation integer)
 RETURNS jsonb
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return jsonb_build_array(extract(epoch from created_at), redrive_generation);
