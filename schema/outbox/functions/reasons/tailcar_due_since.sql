-- Returns the time from which a job's delay is measured. Waiting for its run_at, for the end of a snooze or for admission does
-- not count as a delay, but a backoff after a failure does.
CREATE OR REPLACE FUNCTION tailcar_due_since(
    ending text,
    deferred_count integer,
    enqueued_at timestamp with time zone,
    next_attempt_at timestamp with time zone,
    lease_until timestamp with time zone,
    admitted_at timestamp with time zone,
    first_failed_at timestamp with time zone
)
 RETURNS timestamp with time zone
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return case when lease_until <= now() then lease_until
            when ending = 'snoozed' then next_attempt_at
            -- This job was snoozed earlier, and has since failed or been interrupted. Its delay should count from the end
            -- of that snooze, which is not stored. So the time of its first failure is used, or the time at which it is
            -- due if that is earlier or it has not failed.
            when deferred_count > 0 and ending not in ('no_handler', 'bad_payload') then least(first_failed_at, next_attempt_at)
            else greatest(enqueued_at, admitted_at)
       end;
