-- Returns a parent's row with the notes that have not been added to it yet, or nulls if the job is no parent.
CREATE OR REPLACE FUNCTION tailcar_part_counts(id text)
 RETURNS job_parent
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    counts job_parent;
    mark   tailcar_bookmark;
begin
    select * into counts from job_parent where job_id = id collate "C";
    if found and counts.released_at is null then
        mark := tailcar_bookmark_of(counts.destination);
        select counts.parts + coalesce(sum(parts), 0), counts.succeeded + coalesce(sum(succeeded), 0),
               counts.dead + coalesce(sum(dead), 0), counts.holding + coalesce(sum(holding), 0),
               counts.cancelled + coalesce(sum(cancelled), 0), counts.size + coalesce(sum(size), 0),
               counts.size_done + coalesce(sum(size_done), 0)
          into counts.parts, counts.succeeded, counts.dead, counts.holding, counts.cancelled, counts.size, counts.size_done
          from tailcar_notes_of(counts.job_id, mark);
    end if;
    return counts;
end
$function$;
