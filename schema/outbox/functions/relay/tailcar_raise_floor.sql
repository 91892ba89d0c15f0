-- Raises `since`, a time before which no NEW event with an ordering key is due in the queue, and none will appear. Pass each
-- result to the next call.
--
-- An event that was missed would be overtaken, so this cannot guess how long a commit takes. Whoever makes such an event due takes the
-- time while holding a lock on the table, which lasts until the event is visible. So `since` can rise to checked_at once the
-- transactions that held the lock then, the `writers`, have all ended.
CREATE OR REPLACE FUNCTION tailcar_raise_floor(
    queue text,
    INOUT since timestamp with time zone,
    INOUT checked_at timestamp with time zone,
    INOUT writers text[]
)
 RETURNS record
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET enable_sort TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- This allows for a clock that is set back.
    margin  constant interval := '1 second';
    moment  constant timestamptz := clock_timestamp();
    -- A transaction may change its name when it is prepared, so any prepared one may be among the writers.
    holders constant text[] := array(
        select case when pid is null then 'prepared' else virtualtransaction end
          from pg_locks
         where mode = 'RowExclusiveLock' and relation = 'integration_event'::regclass
           and database = (select oid from pg_database where datname = current_database()));
begin
    if holders && (writers || '{prepared}') then
        return;
    end if;
    since := greatest(since, least(checked_at - margin,
                                   (select next_attempt_at
                                      from integration_event
                                     where destination = queue collate "C" and status = 'NEW' and next_attempt_at >= since
                                     order by next_attempt_at, sequence
                                     limit 1)));
    checked_at := moment;
    writers := holders;
end
$function$;
