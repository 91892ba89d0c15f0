-- Holds the waiting parents of the given jobs for an operator's action. Cancelling a parent locks it before its parts, so an action
-- that locked the parts first could deadlock with that.
CREATE OR REPLACE FUNCTION tailcar_lock_parents(job_ids text[])
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    perform tailcar_hold_parent(parent_id)
       from (select distinct parent_id from job where job_id = any(job_ids collate "C") and parent_id is not null order by 1) as parents;
end
$function$;
