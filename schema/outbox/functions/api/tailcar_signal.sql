-- Sends a job the signal `name`, in the caller's transaction. A signal is decided once, by its first sender or by its timeout.
--
--   SENT      It is stored in time, so no step will see it time out.
--   KNOWN     It was sent before, with the same value.
--   TOO_LATE  It has timed out, it was sent with another value, or the job has ended for good.
--   UNKNOWN   There is no such job.
CREATE OR REPLACE FUNCTION tailcar_signal(job_id text, name text, value jsonb)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    signals_max constant integer := 100;
    id          constant text collate "C" := tailcar_full_id($1);
    is_open     boolean;
begin
    perform tailcar_reject_job(coalesce(tailcar_signal_name_error($2), case when $3 is null then 'value is missing' end,
                                        tailcar_output_error('signal''s value', $3)));
    -- Without the lock, a signal could outlive its job and reach the next one with its key. It also tells tailcar_end_wait of this sender.
    perform from job where job_id = id for key share;
    if not found then
        return 'UNKNOWN';
    end if;
    is_open := (select status <> 'SUCCEEDED' from tailcar_job_detail where job_id = id)
               and not exists (select from job_death where job_id = id and (dismissed_at is not null or dead_reason = 'STALE' or is_undone));
    if is_open and not exists (select from job_signal where (job_id, name) = (id, $2 collate "C")) then
        if (select count(value) from job_signal where job_id = id) >= signals_max then
            perform tailcar_reject_job(format('job %s has %s signals already, which is the limit', id, signals_max));
        end if;
        insert into job_signal (job_id, name, value) values (id, $2, $3) on conflict do nothing;
        if found then
            perform tailcar_note_signals(array[id]);
            return 'SENT';
        end if;
    end if;
    return case when (select value from job_signal where (job_id, name) = (id, $2 collate "C")) = $3 then 'KNOWN' else 'TOO_LATE' end;
end
$function$;

-- Sends a signal to the job with this type and key.
CREATE OR REPLACE FUNCTION tailcar_signal(job_type text, key text, name text, value jsonb)
 RETURNS text
 LANGUAGE sql
    return tailcar_signal(tailcar_job_id(job_type, pg_catalog.json_build_object('key', key)), name, value);
