-- Tells the console why a parked job that is due has not been admitted, and how many jobs of its group are ahead of it. Returns
-- null for any other job.
CREATE OR REPLACE FUNCTION tailcar_turn_of(id text)
 RETURNS json
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    turn tailcar_turn;
    rule tailcar_limit;
    seen record;
begin
    select * into turn from tailcar_turn where job_id = id and state = 'waiting';
    if not found then
        return null;
    end if;
    select * into rule from tailcar_limit where destination = turn.destination;
    seen := tailcar_look(turn.destination, turn.group_name, rule, 1, now());
    if seen.waits_for is null and rule.rate is not null then
        select case when room <= 0 then 'destination_rate' end, case when room <= 0 then look_at end
          into seen.waits_for, seen.look_at
          from tailcar_rate_room(turn.destination, '', rule.rate, rule.period, now());
    end if;
    return json_build_object(
        'waits_for', coalesce(seen.waits_for, 'admission'),
        'holder', seen.holder,
        'holder_state', (select tailcar_state(status, enqueued_at, dead_reason, dismissed_at)
                           from tailcar_job_detail
                          where job_id = seen.holder),
        'until', case when seen.waits_for is not null then seen.look_at end,
        'ahead', (select count(*)
                    from (select from tailcar_turn
                           where (destination, state, group_name) = (turn.destination, 'waiting', turn.group_name)
                             and place < turn.place
                           limit 2000) as ahead));
end
$function$;
