-- Returns how a job's last attempt ended, and infers that from other columns if an earlier release wrote the row. Returns null if
-- no attempt has ended since the job was enqueued or redriven.
CREATE OR REPLACE FUNCTION tailcar_last_ending(last_ending text, last_error text, blocked_count integer, deferred_count integer)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when last_error is null then null
            -- Consumers before 0.1.4 record a missing handler as a snooze, and rows from before the upgrade have no last_ending.
            -- In both cases only the error's text shows that the handler was missing.
            when coalesce(last_ending, 'snoozed') = 'snoozed' and starts_with(last_error, 'the pipeline has no handler for ')
            then 'no_handler'
            when last_ending <> 'process' then last_ending
            when blocked_count > 0 then 'other'
            when deferred_count > 0 and last_ending is null then 'snoozed'
            else 'failed'
       end;
