-- Removes the schedule with this type and key, in the caller's transaction. Returns REMOVED, or UNKNOWN if there is none. The
-- change takes effect at the commit (see tailcar_commit_schedule).
CREATE OR REPLACE FUNCTION tailcar_remove_schedule(job_type text, key text)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
begin
    -- It repeats if the delete has waited for a transaction that removed the schedule and set it again.
    while exists (select from tailcar_stored_schedule where (job_type, key, ends_at) = ($1 collate "C", $2 collate "C", 'infinity')) loop
        delete from tailcar_stored_schedule where (job_type, key, ends_at) = ($1 collate "C", $2 collate "C", 'infinity');
        if found then
            return 'REMOVED';
        end if;
    end loop;
    return 'UNKNOWN';
end
$function$;
