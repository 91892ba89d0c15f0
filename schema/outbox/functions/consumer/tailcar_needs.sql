-- Returns how far a job's next attempt must be isolated from other jobs. 'nothing' means not at all, 'process' that no other job
-- may run in its process at the same time, and 'invocation' that in Lambda it needs a whole invocation to itself.
CREATE OR REPLACE FUNCTION tailcar_needs(status text, attempts_left integer, blocked_count integer, last_ending text, payload_bytes integer)
 RETURNS text
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case
        -- A last attempt runs alone, so that no other job can make it fail. So does a job that ran out of time beside other jobs,
        -- to find out whether it is too slow by itself.
        when attempts_left = 1 or last_ending = 'deadline' and blocked_count > 0 then 'invocation'
        -- A job that is still CLAIMED had an attempt that never ended, so it may have killed its process. A job that
        -- was interrupted twice may be causing those interruptions itself. A large payload needs much memory.
        when status = 'CLAIMED' or blocked_count > 1 or payload_bytes is not null then 'process'
        else 'nothing'
    end;
