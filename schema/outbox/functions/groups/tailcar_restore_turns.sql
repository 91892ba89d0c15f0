-- Writes the missing turns of the given parked jobs, and returns the jobs that lacked one. A turn is missing if its job was
-- inserted while triggers were disabled, for example.
CREATE OR REPLACE FUNCTION tailcar_restore_turns(job_ids text[])
 RETURNS TABLE(job_id text, requeue_count integer)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
begin
    return query
    -- Assigning is_parked fires the trigger job_lines_up, which writes the turn.
    update outbox
       set is_parked = true, last_requeued_at = now(), requeue_count = requeue_count + 1
     where ctid = any(array(
           select ctid
             from outbox
            where job_id = any(array(select id
                                       from unnest(job_ids) as id
                                      where (select true from tailcar_turn where tailcar_turn.job_id = id) is null))
              and is_parked
              for no key update skip locked))
    returning job_id, requeue_count;
end
$function$;
