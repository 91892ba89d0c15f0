-- Returns up to `most` of a destination's due messages after the cursor (after_time, after_sequence), or none during a pause.
--
-- It leaves out a job that is running or hidden, and one whose row is locked: the relay could not mark that, and would send it
-- again and again.
CREATE OR REPLACE FUNCTION tailcar_due_messages(queue text, after_time timestamp with time zone, after_sequence bigint, most bigint)
 RETURNS SETOF tailcar_messages
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return query
    select *
      from tailcar_messages
     where destination = queue collate "C" and is_unsent and send_at <= now() and (send_at, sequence) > (after_time, after_sequence)
       and case when held_until > now() then false
                -- The lock may be that of a claim which has committed since this statement began. Locking reads the row as it is now.
                when may_be_locked then exists (select from outbox
                                                 where job_id = id and sent_at is null and (lease_until > now()) is not true
                                                   for no key update skip locked)
                else true
           end
       and not exists (select from lane where destination = queue collate "C" and paused_until > now())
     order by send_at, sequence
     limit most;
end
$function$;
