-- Stores a step's checkpoint, and makes the job due again as if it were new, with a new message. The claim ends, so its step cannot
-- commit twice. A host may claim the job again at once, which withdraws that message.
--
-- With `sleep` or `timeout`, in seconds, the job is SLEEPING until then, or until the signal `wait_for` comes. Only a timeout closes
-- that signal. The step leaves even a decided signal to tailcar_admit: touching its row would make the handler deadlock with a sender,
-- or fail to serialize.
--
-- The job's age starts again if its checkpoint or its progress has changed, so only one that stops advancing becomes old. It no longer
-- expires. In a group it keeps its turn, but after a sleep or under a rate it has to be admitted again.
CREATE OR REPLACE FUNCTION tailcar_end_step(
    id text,
    holder uuid,
    checkpoint jsonb,
    done bigint,
    total bigint,
    wait_for text DEFAULT NULL::text,
    sleep double precision DEFAULT NULL::double precision,
    timeout double precision DEFAULT NULL::double precision
)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
#variable_conflict use_column
declare
    moment   constant timestamptz := clock_timestamp();
    -- Without this, the relay would often send a message just before the host's next claim.
    grace    constant interval := '100 ms';
    error    constant text := case
        when done < 0 or total < 0 or done is null and total is not null
            then 'progress requires `done`; `done` and `total` must not be negative'
        when wait_for is not null and num_nonnulls(sleep, timeout) <> 1 then 'a wait for a signal needs either a timeout or a sleep'
        when wait_for is null and timeout is not null then 'a timeout needs a signal to wait for'
        when coalesce(sleep, timeout) not between 0 and 1000 * 366 * 86400.0 then 'a sleep or a timeout must be from 0 to 1000 years'
        when wait_for is not null then tailcar_signal_name_error(wait_for)
    end;
    wakes_at timestamptz;
    ended    record;
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    wakes_at := moment + make_interval(secs => coalesce(sleep, timeout));
    update outbox
       set step = step + 1,
           status = case when wakes_at is null then 'PENDING' else 'SLEEPING' end,
           (claimed_by, lease_until, next_attempt_at) = (null, null, coalesce(wakes_at, now())),
           enqueued_at = case when wakes_at is not null then wakes_at
                              when (select checkpoint = $3 and ($4 is null or (done, total) is not distinct from ($4, $5))
                                      from job_step
                                     where job_id = outbox.job_id) then enqueued_at
                              else moment
                         end,
           (max_age, awaits_max_age) = (null, false),
           (attempt_count, blocked_count, deferred_count, requeue_count, return_count) = (0, 0, 0, 0, 0),
           (last_ending, last_error, unrunnable_count, unrunnable_since) = (null, null, null, null),
           (sent_at, send_round, send_failures, send_error) = (null, send_round + 1, 0, null),
           (is_parked, send_at, turn_group) = (
               select parks, case when not parks then coalesce(wakes_at, case when is_taken then moment else moment + grace end) end,
                      coalesce(turn_group, case when not parks then null when is_failure_job then '' else tailcar_no_group() end)
                 from (select wakes_at is not null and turn_group is not null
                              or exists (select from tailcar_limit
                                          where destination = outbox.destination and coalesce(rate, group_rate) is not null)) as rule (parks))
     where job_id = id collate "C" and claimed_by = holder
    returning step, redrive_generation, case when wakes_at is not null then destination end as sleeps_in into ended;
    if not found then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;

    insert into job_step as last (job_id, step, checkpoint, done, total, stepped_at, claimed_by, sleeps_in, awaits, times_out)
    values (id, ended.step, $3, $4, $5, moment, holder, ended.sleeps_in, wait_for, timeout is not null)
        on conflict (job_id) do update
       set (step, checkpoint, stepped_at, claimed_by) = (excluded.step, excluded.checkpoint, moment, holder),
           (sleeps_in, awaits, times_out) = (excluded.sleeps_in, excluded.awaits, excluded.times_out),
           done  = coalesce(excluded.done, last.done),
           total = case when excluded.done is null then last.total else excluded.total end;
    -- The next step numbers its attempts from one again.
    delete from job_failure where job_id = id collate "C" and redrive_generation = ended.redrive_generation;
    if wait_for is not null then
        perform tailcar_note_signals(array[id]);
    end if;
end
$function$;
