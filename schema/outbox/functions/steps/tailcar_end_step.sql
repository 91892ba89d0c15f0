-- Stores a step's checkpoint, and makes the job due again as if it were new, with a new message. The claim ends, so its step cannot
-- commit twice. A host may claim the job again at once, which withdraws that message.
--
-- The job's age starts again if its checkpoint or its progress has changed, so only one that stops advancing becomes old. It no longer
-- expires. In a group it keeps its turn, but under a rate it has to be admitted again.
CREATE OR REPLACE FUNCTION tailcar_end_step(id text, holder uuid, checkpoint jsonb, done bigint, total bigint)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
#variable_conflict use_column
declare
    moment constant timestamptz := clock_timestamp();
    -- Without this, the relay would often send a message just before the host's next claim.
    grace  constant interval := '100 ms';
    ended  record;
begin
    if done < 0 or total < 0 or done is null and total is not null then
        raise invalid_parameter_value using message = 'progress requires `done`; `done` and `total` must not be negative';
    end if;
    update outbox
       set step = step + 1,
           (status, claimed_by, lease_until, next_attempt_at) = ('PENDING', null, null, now()),
           enqueued_at = case when (select checkpoint = $3 and ($4 is null or (done, total) is not distinct from ($4, $5))
                                      from job_step
                                     where job_id = outbox.job_id) then enqueued_at
                              else moment
                         end,
           (max_age, awaits_max_age) = (null, false),
           (attempt_count, blocked_count, deferred_count, requeue_count, return_count) = (0, 0, 0, 0, 0),
           (last_ending, last_error, unrunnable_count, unrunnable_since) = (null, null, null, null),
           (sent_at, send_round, send_failures, send_error) = (null, send_round + 1, 0, null),
           (is_parked, send_at, turn_group) = (
               select parks, case when parks then null when is_taken then moment else moment + grace end,
                      coalesce(turn_group, case when not parks then null when is_failure_job then '' else tailcar_no_group() end)
                 from (select exists (select from tailcar_limit
                                       where destination = outbox.destination and coalesce(rate, group_rate) is not null)) as rule (parks))
     where job_id = id collate "C" and claimed_by = holder
    returning step, redrive_generation into ended;
    if not found then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;

    insert into job_step as last (job_id, step, checkpoint, done, total, stepped_at, claimed_by)
    values (id, ended.step, $3, $4, $5, moment, holder)
        on conflict (job_id) do update
       set (step, checkpoint, stepped_at, claimed_by) = (excluded.step, excluded.checkpoint, moment, holder),
           done  = coalesce(excluded.done, last.done),
           total = case when excluded.done is null then last.total else excluded.total end;
    -- The next step numbers its attempts from one again.
    delete from job_failure where job_id = id collate "C" and redrive_generation = ended.redrive_generation;
end
$function$;
