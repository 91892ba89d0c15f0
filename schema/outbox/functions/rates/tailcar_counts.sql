-- Returns the keys of the counters in tailcar_admission that include one admitted job of the group `name`. There are up to four:
-- two for the whole destination, under the empty group name, and two for the job's group. In each pair, one counter has the jobs
-- that were admitted at about the same time. The other, whose time is -infinity, has all admitted jobs that have not ended.
--
-- counted_at is null if the destination has no rate, and group_counted_at is null if the group has none. The pair for a missing
-- rate is left out, with one exception: the destination's counter at -infinity includes the job if either rate applies.
CREATE OR REPLACE FUNCTION tailcar_counts(name text, counted_at timestamp with time zone, group_counted_at timestamp with time zone)
 RETURNS TABLE(group_name text, admitted_at timestamp with time zone)
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select group_name, admitted_at
      from (values ('', counted_at, counted_at),
                   (name, group_counted_at, group_counted_at),
                   ('', '-infinity', coalesce(counted_at, group_counted_at)),
                   (name, '-infinity', group_counted_at)) as counts (group_name, admitted_at, needed)
     where needed is not null
$function$;
