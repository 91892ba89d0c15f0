-- Enqueues one job for the SQL that JobRequest::statement builds in Rust. Unless ignores_conflict is true, a conflict raises an
-- error, so that even a caller which never reads the result notices it.
CREATE OR REPLACE FUNCTION tailcar_write_request(request json, ignores_conflict boolean, OUT job_id text, OUT is_new boolean)
 RETURNS record
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    outcome    text;
    difference text;
begin
    if request -> 0 -> 'parts' is null then
        select * into job_id, outcome, difference from tailcar_insert_jobs(request);
    else
        select * into job_id, outcome, difference from tailcar_insert_parts(null, request);
    end if;
    if outcome = 'CONFLICT' and not ignores_conflict then
        perform tailcar_enqueue_conflict('job ' || job_id, difference);
    end if;
    is_new := outcome = 'CREATED';
end
$function$;
