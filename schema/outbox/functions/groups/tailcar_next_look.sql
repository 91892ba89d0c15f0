-- Returns the earliest time, between `since` and `until`, at which one of the destination's groups has to be evaluated.
CREATE OR REPLACE FUNCTION tailcar_next_look(
    queue text,
    since timestamp with time zone DEFAULT '-infinity'::timestamp with time zone,
    until timestamp with time zone DEFAULT 'infinity'::timestamp with time zone
)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return (select look_at
              from tailcar_group_look
             where destination = queue and look_at > '-infinity' and look_at between since and until
             order by look_at
             limit 1);
end
$function$;
