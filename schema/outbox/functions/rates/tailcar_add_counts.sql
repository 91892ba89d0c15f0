-- Changes the counters of a destination's rates, which are the rows of tailcar_admission. Each element of `changes` names a
-- different counter, and its `jobs` may be negative. A counter that reaches zero is deleted.
CREATE OR REPLACE FUNCTION tailcar_add_counts(queue text, changes tailcar_admission[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    -- A counter is deleted and inserted with a new version, and not updated. While an old snapshot is open, finding an updated
    -- row would mean reading all of its earlier versions.
    with counted as materialized (
        select change.group_name, change.admitted_at, change.jobs + coalesce(known.jobs, 0) as jobs, known.ctid as row_id
          from unnest(changes) as change
          left join lateral (select ctid, jobs
                               from tailcar_admission
                              where destination = queue and group_name = change.group_name and admitted_at = change.admitted_at
                                and version >= coalesce((select bookmark_id
                                                           from tailcar_group_bookmark_of(queue, change.group_name)), 0)
                              limit 1) as known on true
    ), replaced as (
        delete from tailcar_admission where ctid = any(array(select row_id from counted))
    )
    insert into tailcar_admission (destination, group_name, admitted_at, jobs)
    select queue, group_name, admitted_at, jobs from counted where jobs > 0;
end
$function$;
