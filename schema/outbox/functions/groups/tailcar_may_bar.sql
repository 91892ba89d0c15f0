-- Returns true if the destination has a paused group or a rate. Only then can an admitted job be kept from starting. For any other
-- destination, a claim can skip calling tailcar_park_if_barred for each job.
CREATE OR REPLACE FUNCTION tailcar_may_bar(queue text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
begin
    return (select true from tailcar_turn where destination = queue collate "C" and state = 'pausing' order by group_name limit 1)
        or (select coalesce(rate, group_rate) is not null from tailcar_limit where destination = queue collate "C");
end
$function$;
