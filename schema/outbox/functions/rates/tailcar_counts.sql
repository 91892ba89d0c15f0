-- Returns the keys of the counters in tailcar_admission that include one admitted job. The destination, whose group
-- name is empty, and the job's group can each have two. One counts the jobs that were admitted at about the same time.
-- The other, at -infinity, counts all admitted jobs that have not ended.
--
-- counted_at is null if the destination has no rate, and group_counted_at if the group has none. The counters of that
-- rate are then left out, except for the destination's at -infinity, which counts the job under either rate.
CREATE FUNCTION tailcar_counts(name text, counted_at timestamp with time zone, group_counted_at timestamp with time zone)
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
