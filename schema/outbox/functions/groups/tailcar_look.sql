-- Evaluates the limit of one group for the console, as tailcar_look_at_groups does. It uses no bookmarks, since the console's
-- role may not read them.
CREATE OR REPLACE FUNCTION tailcar_look(
    queue text,
    name text,
    rule tailcar_limit,
    most integer,
    moment timestamp with time zone,
    OUT job_ids text[],
    OUT waits_for text,
    OUT holder text,
    OUT look_at timestamp with time zone
)
 RETURNS record
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    select seen.job_ids, seen.waits_for, seen.holder, seen.look_at into job_ids, waits_for, holder, look_at
      from tailcar_look_at_groups(queue, array[name], rule, most, moment, false) as seen;
end
$function$;
