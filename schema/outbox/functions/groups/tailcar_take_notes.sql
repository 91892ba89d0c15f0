-- Deletes up to 10,000 of a destination's rows in tailcar_group_note, and returns what they report. `noted` has the groups that
-- have changed. `ended` has the notes of jobs that were admitted under a rate and no longer are. wake_at is the earliest time at
-- which any of the changed jobs must be woken. has_all is false if more notes may be left.
CREATE OR REPLACE FUNCTION tailcar_take_notes(
    mark tailcar_bookmark,
    moment timestamp with time zone,
    OUT noted tailcar_group_look[],
    OUT ended tailcar_group_note[],
    OUT wake_at timestamp with time zone,
    OUT has_all boolean
)
 RETURNS record
 LANGUAGE plpgsql
AS $function$
declare
    most constant integer := 10000;
begin
    with taken as (
        delete from tailcar_group_note where ctid = any(array(select row_id from tailcar_new_notes(mark) limit most)) returning *
    )
    select array(select (mark.destination, group_name, least(min(noted_at), moment), null)::tailcar_group_look
                   from taken
                  group by group_name),
           array(select row(taken.*)::tailcar_group_note from taken where is_unused is not null),
           min(taken.wake_at), count(*) < most
      into noted, ended, wake_at, has_all
      from taken;
end
$function$;
