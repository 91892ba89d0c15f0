-- Returns the turns that are admitted under the destination's rate, and were admitted at or after `since`. The earliest comes
-- first.
CREATE OR REPLACE FUNCTION tailcar_rated_turns(queue text, since timestamp with time zone)
 RETURNS SETOF tailcar_turn
 LANGUAGE sql
 STABLE
AS $function$
    select * from tailcar_turn where destination = queue and counted_at is not null and let_in_at >= since order by let_in_at
$function$;
