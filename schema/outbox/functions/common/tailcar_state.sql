-- Returns a job's state as users see it. The states scheduled and cancelled are derived and not stored in `status`, since older
-- releases read the same rows and would not know those values.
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
               when 'CLAIMED' then 'running'
               when 'RETRY' then 'retrying'
               when 'SUCCEEDED' then 'succeeded'
               when 'DEAD' then case when dead_reason = 'CANCELLED' and dismissed_at is not null then 'cancelled' else 'dead' end
           end;
