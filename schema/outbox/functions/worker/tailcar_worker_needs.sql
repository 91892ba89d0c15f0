-- Returns what a worker must have before it claims a job, as words that are separated by spaces. The planner inlines this function.
--
--   takeover      The job's lease has ended. The worker must have been able to renew its own leases for a while, or an outage may
--                 have kept both workers from writing.
--   suspect       The job has crashed twice in a row, so it runs beside no other suspect and no last attempt. A single crash is
--                 usually due to the machine or a deploy.
--   culprit       It has crashed even so, and waits longer, so that jobs with fewer crashes can finish first.
--   last_attempt  No suspect may be running, since a crash would make the job DEAD.
--   connection    For the same reason, the job must not wait for the connection of its transaction while it is claimed.
--   handler       Nor may it be claimed by a worker that has no handler for it.
--   memory        Its payload is large.
--   process       Its type needs a child process to itself.
--
-- tailcar_claim_offered describes `offer`.
CREATE OR REPLACE FUNCTION tailcar_worker_needs(its outbox, offer jsonb)
 RETURNS text
 LANGUAGE sql
 STABLE
AS $function$
    select concat_ws(' ',
        case when its.status = 'CLAIMED' then 'takeover' end,
        case case when its.attempt_count between 2 and its.max_attempts - 1
                  then least(tailcar_crashes(its.job_id, its.redrive_generation, its.attempt_count), 2 + (its.status = 'CLAIMED')::integer)
             end
            when 3 then 'suspect culprit'
            when 2 then 'suspect'
            else case when its.attempt_count = its.max_attempts - 1 then 'last_attempt' end
        end,
        case when its.attempt_count = its.max_attempts - 1 and its.job_type <> 'tailcar-smoke' then
            case when offer -> 'transaction_types' ? its.job_type then 'connection'
                 when not offer -> 'job_types' ? its.job_type then 'handler'
            end
        end,
        case when its.payload_bytes is not null then 'memory' end,
        case when offer -> 'solo_types' ? its.job_type then 'process' end)
$function$;
