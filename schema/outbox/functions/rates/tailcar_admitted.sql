-- Returns how many jobs of a destination have been admitted under a rate and have not ended yet. The counter with an empty group
-- name and the time -infinity holds that number.
CREATE OR REPLACE FUNCTION tailcar_admitted(queue text, mark tailcar_group_bookmark DEFAULT NULL::tailcar_group_bookmark)
 RETURNS integer
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return coalesce((select jobs
                       from tailcar_admission
                      where destination = queue and group_name = '' and version >= coalesce(mark.bookmark_id, 0)
                        and admitted_at = '-infinity'),
                    0);
end
$function$;
