-- Calls tailcar_insert_jobs_as_owner, or tells a caller that may not do so which grant it lacks.
CREATE OR REPLACE FUNCTION tailcar_write_jobs(
    job_ids text[],
    job_types text[],
    destinations text[],
    payloads jsonb[],
    max_attempts integer[],
    max_ages interval[],
    keys text[],
    run_ats timestamp with time zone[],
    ordering_keys text[],
    trace_headers text[],
    group_names text[],
    extras jsonb[]
)
 RETURNS text[]
 LANGUAGE plpgsql
AS $function$
begin
    if not pg_catalog.has_function_privilege('tailcar_outbox.tailcar_insert_jobs_as_owner'::regproc, 'execute') then
        perform tailcar_outbox.tailcar_refuse_writer();
    end if;
    return tailcar_outbox.tailcar_insert_jobs_as_owner($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12);
end
$function$;
