-- Returns a job's state as users see it, which is finer than its status.
CREATE OR REPLACE FUNCTION tailcar_state(
    status text,
    enqueued_at timestamp with time zone,
    dead_reason text,
    dismissed_at timestamp with time zone
)
 RETURNS text
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return case status
               when 'PENDING' then case when enqueued_at > statement_timestamp() then 'scheduled' else 'queued' end
               when 'SLEEPING' then case when enqueued_at > statement_timestamp() then 'waiting' else 'queued' end
               when 'WAITING' then 'waiting'
               when 'CLAIMED' then 'running'
               when 'RETRY' then 'retrying'
               when 'SUCCEEDED' then 'succeeded'
               when 'DEAD' then case when dead_reason = 'CANCELLED' and dismissed_at is not null then 'cancelled' else 'dead' end
           end;
