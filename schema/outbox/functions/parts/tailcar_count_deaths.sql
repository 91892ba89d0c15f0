-- Leaves a parent the note that `jobs` more of its parts have ended in this way, or fewer if the number is negative.
CREATE OR REPLACE FUNCTION tailcar_count_deaths(parent text, reason text, is_dismissed boolean, jobs bigint)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    if reason = 'STALE' or tailcar_state('DEAD', null, reason, case when is_dismissed then now() end) = 'cancelled' then
        perform tailcar_note_parts(parent, cancelled => jobs);
    else
        perform tailcar_note_parts(parent, dead => jobs, holding => case when is_dismissed then 0 else jobs end);
    end if;
end
$function$;
