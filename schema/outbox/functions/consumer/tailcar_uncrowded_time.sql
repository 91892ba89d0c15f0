-- Returns a time, `wait` from now or later, at which few of the destination's other jobs are due. Jobs that are put off to such
-- times return at about 100 a second however many they are, and so leave the consumers time for other work.
CREATE OR REPLACE FUNCTION tailcar_uncrowded_time(queue text, wait interval)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_bitmapscan TO 'off'
AS $function$
declare
    crowd constant integer := 10;
    span  constant interval := '50 ms';
    due   timestamptz;
begin
    loop
        due := clock_timestamp() + wait;
        -- A parked job has no time to be sent, but its turn has one to be woken.
        exit when wait >= interval '30 min' or not exists (
            (select from outbox
              where destination = queue collate "C" and send_at between due - span and due + span
              order by send_at)
            union all
            (select from tailcar_turn
              where destination = queue collate "C" and wake_at between due - span and due + span
              order by wake_at)
            offset crowd - 1);
        wait := wait * (1 + random());
    end loop;
    return due;
end
$function$;
