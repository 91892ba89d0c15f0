-- Does what follows from the completion of jobs that are parts or whose type has a `keep`. `parents` and `sizes` have an element for
-- each part, and each parent gets one note. The jobs in `kept` are queued to be forgotten.
CREATE OR REPLACE FUNCTION tailcar_note_successes(parents text[], sizes bigint[], kept job_success[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    if parents is not null then
        insert into job_part_note (destination, parent_id, succeeded, size_done)
        select destination, parent, parts, sum
          from (select parent, count(*) as parts, sum(size) from unnest(parents, sizes) as part (parent, size) group by parent) as ended
         cross join tailcar_notes_destination(parent) as destination;
    end if;
    if kept is not null then
        insert into job_keep (job_type, ended_at, job_id)
        select job_type, finished_at, job_id from unnest(kept) where job_type in (select * from tailcar_types_with_keep());
    end if;
end
$function$;
