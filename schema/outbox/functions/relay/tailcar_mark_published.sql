-- Records that the messages of the given jobs or integration events were sent, and returns how many need not be sent again.
--
-- `rounds` has the send_round that the caller read with each. That number rises whenever another message is asked for, so a row
-- with another one is skipped: marking it would undo that request. So is a job that is locked or running. A claim marks its own
-- row, and a later change would fail the job's completion at repeatable read.
CREATE OR REPLACE FUNCTION tailcar_mark_published(ids text[], rounds integer[])
 RETURNS bigint
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    marked    bigint;
    events    bigint;
    stand_ins text[];
begin
    -- A message can arrive before this commits. By this lock its claim knows that the row will be free in a moment, and waits.
    perform pg_advisory_xact_lock(hashtext('tailcar_mark_published'), hashtext(pg_current_xact_id()::xid::text));
    update outbox
       set (send_at, sent_at, is_taken) = (null, now(), false)
     where ctid = any(array(
           select (select ctid
                     from outbox
                    where job_id = id and send_round = round and sent_at is null and job_type <> 'tailcar-event'
                      and (lease_until > now()) is not true
                      for no key update skip locked)
             from unnest(ids, rounds) as sent (id, round)));
    get diagnostics marked = row_count;
    if marked = cardinality(ids) then
        return marked;
    end if;

    with published as (
        update integration_event
           set status = 'PUBLISHED', published_at = now()
          from unnest(ids, rounds) as sent (id, round)
         where event_id = any(array[sent.id]) and send_round = sent.round and published_at is null and dead_reason is null
        returning job_id
    )
    select count(*), array_agg(job_id) filter (where job_id is not null) into events, stand_ins from published;
    -- A dead event has a job, through which it was redriven.
    if stand_ins is not null then
        with ended as (
            delete from outbox where job_id = any(stand_ins) returning tailcar_success_of(outbox, null) as success
        )
        insert into job_success select (success).* from ended;
    end if;
    if marked + events = cardinality(ids) then
        return marked + events;
    end if;
    -- A quick consumer has claimed its job, or ended it, before this call.
    return marked + events + (select count(*)
                                from unnest(ids) as sent (id)
                               where (select bool_and((held_until > now()) is true) from tailcar_messages as message
                                       where message.id = sent.id) is not false);
end
$function$;
