-- Locks up to `most` of a group's first waiting jobs, and returns their ids. It skips up to 1,000 jobs that other transactions
-- have locked.
CREATE OR REPLACE FUNCTION tailcar_unlocked_jobs(queue text, name text, most bigint)
 RETURNS text[]
 LANGUAGE plpgsql
AS $function$
declare
    places constant int8multirange := (tailcar_catch_up(queue, name)).waiting;
begin
    return array(
        select locked.job_id
          from (select job_id from tailcar_turns(queue, name, 'waiting', places) limit most + 1000) as turn
         cross join lateral (select job_id from outbox where job_id = turn.job_id for no key update skip locked) as locked
         limit most);
end
$function$;
