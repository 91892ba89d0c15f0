-- Calls tailcar_write_job_as_owner, or tells a caller that may not do so which grant it lacks.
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
    trace_header text,
    group_name text,
    unset_fields jsonb
)
 RETURNS text
 LANGUAGE plpgsql
AS $function$
begin
    if not pg_catalog.has_function_privilege('tailcar_outbox.tailcar_write_job_as_owner'::regproc, 'execute') then
        perform tailcar_outbox.tailcar_refuse_writer();
    end if;
    return tailcar_outbox.tailcar_write_job_as_owner($1, $2, $3, $4, $5, $6, $7, $8, $9, $10, $11, $12);
end
$function$;
