-- Adds the notes of a destination's parents to their counts, and releases those whose parts have all ended. Only tailcar_admit calls
-- it, so no two calls overlap. It waits for nobody: a parent that is locked gets a new note, and so another look.
CREATE OR REPLACE FUNCTION tailcar_release_parents(queue text)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    notes_max constant integer := 10000;
    ended     text[];
    unended   text[];
    locked    text[];
    released  text[];
begin
    with taken as (
        delete from job_part_note
         where ctid = any(array(select ctid from job_part_note where destination = queue limit notes_max for update skip locked))
        returning *
    ), counted as (
        update job_parent as its
           set (parts, succeeded, dead, holding, cancelled, size, size_done)
             = (its.parts + noted.parts, its.succeeded + noted.succeeded, its.dead + noted.dead, its.holding + noted.holding,
                its.cancelled + noted.cancelled, its.size + noted.size, its.size_done + noted.size_done)
          from (select parent_id, sum(parts) as parts, sum(succeeded) as succeeded, sum(dead) as dead, sum(holding) as holding,
                       sum(cancelled) as cancelled, sum(size) as size, sum(size_done) as size_done
                  from taken
                 group by parent_id) as noted
         where its.job_id = any(array[noted.parent_id]) and released_at is null
        returning job_id, its.succeeded + its.dead + its.cancelled = its.parts and (counts_dead or its.holding = 0) as has_ended,
                  (select true from job_waiting where job_id = its.job_id) as is_waiting
    )
    select array_agg(job_id) filter (where has_ended and is_waiting), array_agg(job_id) filter (where not has_ended and is_waiting is null)
      into ended, unended
      from counted;
    perform tailcar_cancel_strays(id) from unnest(unended) as id;
    if ended is null then
        return;
    end if;

    locked := array(select job_id from job_waiting where job_id = any(ended) for update skip locked);
    -- Somebody may have added or redriven a part just before the lock, so the notes are read again. Above read committed, this
    -- statement could not see such a note. The parent is then only marked as ready, and the next call releases it, unless
    -- tailcar_hold_parent has taken the mark away.
    released := array(select job_id
                        from job_waiting
                       where job_id = any(locked) and (is_ready or current_setting('transaction_isolation') like 'read %')
                         and (select true from job_part_note where (destination, parent_id) = (queue, job_id) limit 1) is null);
    update job_parent set released_at = clock_timestamp() where job_id = any(released);
    if tailcar_stop_waiting(released) < cardinality(ended) then
        update job_waiting set is_ready = true where job_id = any(locked);
        perform tailcar_note_parts(id) from unnest(ended) as id;
    end if;
end
$function$;
