-- Marks a job's admission under a rate as lapsed, and returns whether it has done so. It is called if another transaction
-- has locked the job, which can then neither start nor be parked. Other jobs no longer wait for its start, and it has to be
-- admitted again later.
CREATE OR REPLACE FUNCTION tailcar_lapse(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
begin
    update tailcar_turn
       set has_lapsed = true
     where ctid = (select ctid
                     from tailcar_turn
                    where job_id = id collate "C" and coalesce(counted_at, group_counted_at) is not null and not has_lapsed
                      for no key update skip locked);
    return found;
end
$function$;
