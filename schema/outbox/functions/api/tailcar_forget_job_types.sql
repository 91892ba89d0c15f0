-- Deletes the stored settings of all job types. Call it after a rollback to a release that does not keep them up to date.
CREATE OR REPLACE FUNCTION tailcar_forget_job_types()
 RETURNS void
 LANGUAGE sql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$delete from tailcar_job_type$function$;
