-- Inserts one job with its event. Returns CREATED, KNOWN if the same job exists already, or CONFLICT if a job with this
-- id has other content. The caller validates the job and computes its id. A null destination or max_attempts gets its
-- default from the job type.
--
-- This function has no arguments for an artifact or for a window of collected data (see collection_window), so a job with either
-- has to go through tailcar_write_jobs instead.
--
-- If the caller may not insert into the table job, this function calls tailcar_write_job_as_owner, which inserts with its owner's
-- permissions. That function takes no group, so for a job with a group the caller needs the permissions itself.
CREATE OR REPLACE FUNCTION tailcar_write_rows(
    job_id text,
    job_type text,
    destination text,
    payload jsonb,
    max_attempts integer,
    max_age interval,
    key text,
    run_at timestamp with time zone,
    ordering_key text,
    trace_header text,
    group_name text
)
 RETURNS text
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    due_at   timestamptz;
    ready_at timestamptz;
    parked   timestamptz;
    declared text;
    attempts integer;
    bytes    integer;
begin
    if group_name is null and not has_any_column_privilege('job'::regclass, 'insert') then
        if not has_function_privilege('tailcar_write_job_as_owner'::regproc, 'execute') then
            perform tailcar_refuse_writer();
        end if;
        return tailcar_write_job_as_owner($1, $2, $3, $4, $5, $6, $7, $8, $9, $10);
    end if;
    if not tailcar_payload_is_small(payload) then
        bytes := octet_length(tailcar_payload_text(payload));
        if bytes is null then
            raise invalid_parameter_value using message = tailcar_payload_error(payload);
        end if;
    end if;
    if run_at is not null then
        -- This call must come after the check of permissions at the top, since a writer that is passed on to
        -- tailcar_write_job_as_owner may not be allowed to call tailcar_due_at itself.
        due_at := tailcar_due_at(run_at);
    end if;
    if group_name is not null then
        ready_at := coalesce(due_at, now());
        parked := tailcar_parked();
    end if;

    if destination is null or max_attempts is null then
        -- A writer that was granted access table by table may not be allowed to read tailcar_job_type, but must still be able to
        -- enqueue.
        if has_table_privilege('tailcar_job_type'::regclass, 'select') then
            select case when destination is null then known.destination end, known.max_attempts into declared, attempts
              from tailcar_job_type as known
             where known.job_type = job_type collate "C";
        end if;
        destination := coalesce(destination, declared, job_type);
        -- The job type can raise the default of 8 attempts but not lower it, and its max_age is not applied. So a job never dies
        -- sooner just because its type is registered.
        max_attempts := coalesce(max_attempts, greatest(attempts, 8));
    end if;

    insert into job (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
                     job_key, enqueued_at, next_attempt_at, group_name, ready_at, payload_bytes)
    values (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
            left(key, 256), coalesce(due_at, clock_timestamp()), coalesce(parked, due_at, now()), group_name, ready_at,
            case when bytes > 131072 then bytes end)
        on conflict on constraint job_pkey do nothing;
    if not found then
        -- Compare the request with the existing job of the same id. If that job is gone, it had finished long ago and the janitor
        -- has just deleted it, so the outcome is KNOWN. The comparisons name their collation, since the variables inherit that of
        -- the caller's arguments, which may come from any column.
        perform from job
          where job.job_id = job_id collate "C"
            and ((job.job_type, job.payload) <> (job_type collate "C", payload)
                 -- A destination that was taken from the job type is not compared, since the type may have had another one when
                 -- the job was first enqueued.
                 or job.destination <> destination collate "C" and declared is null
                 or job.dataset is not null);
        return case when found then 'CONFLICT' else 'KNOWN' end;
    end if;

    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    values (tailcar_event_id(job_type, job_id, 0), job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
            ordering_key, trace_header, coalesce(due_at, now()), coalesce(parked, due_at, now()));
    return 'CREATED';
end
$function$;
