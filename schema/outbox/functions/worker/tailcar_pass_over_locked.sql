-- Looks through a destination's next due events, and postpones each one whose job another transaction has locked. Without this, a
-- worker would keep receiving these events, a few at a time, without being able to claim their jobs. The delay is `base`, doubled
-- send_round times, but at most `cap`. Each postponement raises send_round, so the delay grows while the job stays locked.
CREATE OR REPLACE FUNCTION tailcar_pass_over_locked(queue text, base interval, cap interval, OUT postponed bigint)
 RETURNS bigint
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    due record;
begin
    postponed := 0;
    for due in select event_id, send_round, job_id, touched.*
                 from (select event_id, send_round, job_id
                         from outbox_event
                        where destination = queue collate "C" and status = 'NEW' and next_attempt_at <= now()
                        order by next_attempt_at, sequence
                        limit 2000) as event
                -- Testing for a lock by taking it writes to the row. So only jobs that may be locked are tested, which are those
                -- with another transaction's id in xmax.
                cross join lateral (select group_name is not null and status <> 'CLAIMED' as has_turn
                                      from job
                                     where job_id = event.job_id and xmax <> 0 and xmax <> xmin
                                     limit 1) as touched
    loop
        perform from job where job_id = due.job_id for no key update skip locked;
        continue when found;
        update outbox_event
           set send_round      = send_round + 1,
               next_attempt_at = now() + tailcar_backoff(base, cap, send_round)
         where ctid = (select ctid
                         from outbox_event
                        where event_id = due.event_id and send_round = due.send_round
                          and published_at is null and dead_reason is null and (next_attempt_at <= now()) is true
                          for no key update skip locked);
        continue when not found;
        postponed := postponed + 1;
        if due.has_turn then
            perform tailcar_lapse(due.job_id);
        end if;
    end loop;
end
$function$;
