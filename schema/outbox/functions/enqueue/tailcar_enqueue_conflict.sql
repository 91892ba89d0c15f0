-- Raises the error for a key that already belongs to a different job. This function's name must begin with
-- tailcar_enqueue. When a handler fails with this error, the Rust consumer finds that prefix in the error's context,
-- and so knows that a retry would not help (see JOB_WRITERS in shared/tailcar/src/job/bad_write.rs).
CREATE OR REPLACE FUNCTION tailcar_enqueue_conflict(job_type text, key text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    raise unique_violation using message = pg_catalog.format(
        'the %s job with the key %s already exists with another payload or destination',
        pg_catalog.to_json(job_type), pg_catalog.to_json(left(key, 200)));
end
$function$;
