-- Derives the state of a job's turn from the job's row. schema/README.md lists the states. Returns null if the job can never run
-- again, and so needs no turn.
CREATE OR REPLACE FUNCTION tailcar_turn_state(
    status text,
    dead_reason text,
    dismissed_at timestamp with time zone,
    ready_at timestamp with time zone,
    enqueued_at timestamp with time zone,
    moment timestamp with time zone
)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when status = 'SUCCEEDED' or dead_reason = 'STALE' then null
                when dismissed_at is not null then 'left'
                when status = 'DEAD' then 'dead'
                when ready_at is null then 'admitted'
                when greatest(ready_at, enqueued_at) <= moment then 'waiting'
                -- An operator can spread a redrive over time, which gives its jobs an enqueued_at in the future. Such a
                -- job counts as retrying and not as scheduled, so that later jobs of an ordered group wait for it.
                when status = 'RETRY' or ready_at < enqueued_at then 'retrying'
                else 'scheduled'
           end;
