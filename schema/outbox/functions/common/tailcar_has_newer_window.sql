-- Returns whether the data that a job works on (its row in collection_window) has been corrected since the job was enqueued.
CREATE OR REPLACE FUNCTION tailcar_has_newer_window(id text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return (select (select generation from collection_window where (dataset, window_start) = (job.dataset, job.window_start))
                   > window_generation
              from job
             where job_id = id collate "C") is true;
end
$function$;
