-- Returns the turns of a group that are in the state `wanted`, in their order. If `places` has the ranges from a bookmark, only
-- those parts of the index are read.
CREATE OR REPLACE FUNCTION tailcar_turns(queue text, name text, wanted text, places int8multirange)
 RETURNS SETOF tailcar_turn
 LANGUAGE sql
 STABLE
AS $function$
    select turn.*
      from unnest(coalesce(places, '{(,)}')) as span
     cross join lateral (select *
                           from tailcar_turn
                          where destination = queue and state = wanted and group_name = name
                            -- A job that an operator has copied can have a negative place.
                            and place >= coalesce(lower(span), '-9223372036854775808')
                            and place < coalesce(upper(span), 9223372036854775807)
                          order by place) as turn
$function$;
