-- Raises the error for a caller that may not enqueue jobs. Its message has the grant statement that would allow it.
CREATE OR REPLACE FUNCTION tailcar_refuse_writer()
 RETURNS void
 LANGUAGE plpgsql
 STABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    raise insufficient_privilege using message = pg_catalog.format(
        'permission denied to enqueue jobs; have the owner of the outbox run: grant %s to %I;',
        coalesce(to_regrole(tailcar_role('writer'))::text,
                 'execute on function tailcar_outbox.tailcar_write_job_as_owner, tailcar_outbox.tailcar_insert_jobs_as_owner'),
        current_user);
end
$function$;
