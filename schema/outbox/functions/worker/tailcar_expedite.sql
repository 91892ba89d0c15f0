-- Moves the events of crashed workers' jobs to the front of a backlog, so that those jobs need not wait behind it. A
-- live worker keeps postponing the event of a job that it has claimed. So if an event is due while its job is CLAIMED,
-- the worker has probably died.
--
-- An index of these events would slow down every job. Instead, this function reads each event of the backlog once, when
-- it has been due for the time `lag`, and records in the destination's lane how far it has read.
CREATE OR REPLACE FUNCTION tailcar_expedite(queue text, lag interval, OUT expedited bigint, OUT has_more boolean)
 RETURNS record
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    page_size constant integer := 20000;
    reached   record;
    page      record;
begin
    select 0, false into expedited, has_more;
    select expedited_until, expedited_sequence into reached
      from lane
     where destination = queue collate "C"
       for no key update skip locked;
    if not found then
        return;
    end if;

    select count(*) as size, max(next_attempt_at) as last_time, (array_agg(sequence))[count(*)] as last_sequence,
           array_agg(ctid) filter (where send_round > 0
               and (select status = 'CLAIMED' from job where job_id = due.job_id)) as orphans
      into page
      from (select ctid, job_id, send_round, next_attempt_at, sequence
              from outbox_event
             where destination = queue collate "C"
               and status = 'NEW'
               and (next_attempt_at, sequence) > (reached.expedited_until, reached.expedited_sequence)
               and next_attempt_at <= now() - lag
             order by next_attempt_at, sequence
             limit page_size) as due;
    has_more := page.size = page_size;

    update outbox_event
       set next_attempt_at = (select next_attempt_at - interval '1 microsecond'
                                from outbox_event
                               where destination = queue collate "C" and status = 'NEW'
                               order by outbox_event.next_attempt_at, sequence
                               limit 1)
     where ctid = any(array(select ctid
                              from outbox_event
                             where ctid = any(page.orphans)
                               and published_at is null and dead_reason is null and next_attempt_at <= now()
                               for no key update skip locked));
    get diagnostics expedited = row_count;

    update lane
       set expedited_until    = case when has_more then page.last_time else now() - lag end,
           expedited_sequence = case when has_more then page.last_sequence else 0 end
     where destination = queue collate "C";
end
$function$;
