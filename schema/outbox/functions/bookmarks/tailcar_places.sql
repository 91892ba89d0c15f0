-- Returns ranges of tailcar_turn.place that cover a group's turns in one state, for its next bookmark. The first 16 turns get a
-- range each, and an open range covers the rest. A single starting position would not do: it could not advance past a job that runs
-- for an hour, and each scan would read the dead rows of all jobs that end meanwhile.
CREATE OR REPLACE FUNCTION tailcar_places(queue text, name text, wanted text, places int8multirange)
 RETURNS int8multirange
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    most constant integer := 16;
begin
    return (select coalesce(range_agg(int8range(place, case when number <= most then place + 1 end)), '{}')
              from (select place, row_number() over (rows unbounded preceding) as number
                      from tailcar_turns(queue, name, wanted, places)
                     limit most + 1) as first);
end
$function$;
