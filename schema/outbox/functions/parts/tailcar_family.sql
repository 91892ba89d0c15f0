-- Returns the ids that the parts of a parent have as their parent_id, at any depth. A job that is no parent has none.
CREATE OR REPLACE FUNCTION tailcar_family(id text)
 RETURNS text[]
 LANGUAGE plpgsql
 STABLE STRICT
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return array(
        with recursive family (member) as (
            select coalesce(original_id, job_id) from job_parent where job_id = id collate "C"
             union all
            select job_id from family cross join lateral (select job_id from job_parent where parent_id = member offset 0) as nested
        )
        table family);
end
$function$;
