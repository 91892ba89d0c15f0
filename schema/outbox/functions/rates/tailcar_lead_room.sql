-- Returns how many more jobs a rate should admit, so that only a few admitted jobs wait for a worker to take them.
-- Otherwise one group's backlog would use up all that the rate allows in a period, long before workers could run it.
-- This does not slow a relay down, since a relay takes every message that is due, and so leaves none waiting.
--
-- `admitted` is the number of admitted jobs that have not ended, and `ended` the number that have just ended.
CREATE OR REPLACE FUNCTION tailcar_lead_room(queue text, admitted integer, ended integer, since timestamp with time zone)
 RETURNS integer
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    untaken integer;
    lead    integer;
begin
    -- A job that another transaction has locked waits for that, and not for a worker.
    select count(*) filter (where turn_group is not null and not may_be_locked) into untaken
      from (select turn_group, xmax <> 0 and xmax <> xmin as may_be_locked
              from outbox
             where destination = queue and send_at between since and now() and (lease_until > now()) is not true
             order by send_at, sequence
             limit least(admitted, 1000)) as due;
    -- `untaken` is how many admitted jobs are waiting for a worker, and `lead` is how many should be: as many as the workers are
    -- running or have just finished, but between 10 and 1,000. Once `untaken` has fallen to half of `lead`, it is topped up to
    -- `lead` again. If no job is waiting at all, the workers may be able to do more, so twice `lead` may be admitted.
    lead := least(greatest(admitted - untaken + ended, 10), 1000);
    return case when untaken = 0 then 2 * lead when untaken <= lead / 2 then lead - untaken else 0 end;
end
$function$;
