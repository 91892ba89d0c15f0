-- Adds the notes of the destination whose bookmark is `mark` to their parents' counts, and releases the parents whose parts have all
-- ended. It passes the notes about signals on, and returns whether it has taken all notes. Only tailcar_admit calls it, so no two
-- calls overlap. It waits for nobody: a parent that is locked gets a new note, and so another look.
CREATE OR REPLACE FUNCTION tailcar_release_parents(mark tailcar_bookmark)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
declare
    notes_max constant integer := 10000;
    places    constant tid[] := array(select row_id from tailcar_new_part_notes(mark) limit notes_max);
    has_all   boolean;
    ended     text[];
    unended   text[];
    signalled text[];
    locked    text[];
    released  text[];
begin
    if places = '{}' then
        return true;
    end if;
    with taken as (
        delete from job_part_note
         where ctid = any(array(select ctid from job_part_note where ctid = any(places) for update skip locked))
        returning *
    ), counted as (
        update job_parent as its
           set (parts, succeeded, dead, holding, cancelled, size, size_done)
             = (its.parts + noted.parts, its.succeeded + noted.succeeded, its.dead + noted.dead, its.holding + noted.holding,
                its.cancelled + noted.cancelled, its.size + noted.size, its.size_done + noted.size_done)
          from (select parent_id, sum(parts) as parts, sum(succeeded) as succeeded, sum(dead) as dead, sum(holding) as holding,
                       sum(cancelled) as cancelled, sum(size) as size, sum(size_done) as size_done
                  from taken
                 where not is_signal
                 group by parent_id) as noted
         where its.job_id = any(array[noted.parent_id]) and released_at is null
        returning job_id, its.succeeded + its.dead + its.cancelled = its.parts and (counts_dead or its.holding = 0) as has_ended,
                  (select true from job_waiting where job_id = its.job_id) as is_waiting
    )
    select array_agg(job_id) filter (where has_ended and is_waiting), array_agg(job_id) filter (where not has_ended and is_waiting is null),
           (select count(*) = cardinality(places) and count(*) < notes_max from taken),
           (select array_agg(parent_id) from taken where is_signal)
      into ended, unended, has_all, signalled
      from counted;
    perform tailcar_wake_signalled(signalled);
    -- With notes left, the counts are incomplete.
    perform tailcar_cancel_strays(id) from unnest(unended) as id where not exists (select from tailcar_notes_of(id, mark));
    if ended is null then
        return has_all;
    end if;

    locked := array(select job_id from job_waiting where job_id = any(ended) for update skip locked);
    -- Somebody may have added or redriven a part just before the lock, so the notes are read again. Above read committed, this
    -- statement could not see such a note. The parent is then only marked as ready, and the next call releases it, unless
    -- tailcar_hold_parent has taken the mark away.
    released := array(select job_id
                        from job_waiting
                       where job_id = any(locked) and (is_ready or current_setting('transaction_isolation') like 'read %')
                         and (select true from tailcar_notes_of(job_id, mark) limit 1) is null);
    update job_parent set released_at = clock_timestamp() where job_id = any(released);
    if tailcar_stop_waiting(released) < cardinality(ended) then
        update job_waiting set is_ready = true where job_id = any(locked);
        perform tailcar_note_parts(id) from unnest(ended) as id;
    end if;
    return has_all;
end
$function$;
