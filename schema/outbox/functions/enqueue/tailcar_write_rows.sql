-- Inserts one job with its event. Returns CREATED, KNOWN if the request repeats an existing job, or else what differs from that job
-- (see tailcar_difference). The caller validates the job and computes its id. A null destination, max_attempts or max_age comes
-- from the job type.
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
    declared tailcar_job_type;
    queue    text;
    turns_in text;
    moment   timestamptz;
    due_at   timestamptz;
    ready_at timestamptz;
    parked   timestamptz;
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
    if destination is null or max_attempts is null or max_age is null then
        declared := tailcar_declared_type(job_type);
    end if;
    queue := coalesce(destination, declared.destination, job_type);
    if group_name is not null or tailcar_limits_groups(queue) then
        turns_in := coalesce(group_name, '');
        ready_at := coalesce(due_at, now());
        parked := tailcar_parked();
    end if;

    moment := clock_timestamp();
    insert into job (job_id, job_type, destination, payload, max_attempts, max_age, awaits_max_attempts, awaits_max_age,
                     trace_header, job_key, enqueued_at, requested_at, requested_delay, next_attempt_at, group_name, ready_at,
                     payload_bytes)
    values (job_id, job_type, queue, payload,
            coalesce(max_attempts, declared.max_attempts, tailcar_default_attempts()), coalesce(max_age, declared.max_age),
            max_attempts is null and declared.job_type is null, max_age is null and declared.job_type is null,
            trace_header, left(key, 256), coalesce(due_at, moment), coalesce(due_at, moment), due_at - moment,
            coalesce(parked, due_at, now()), turns_in, ready_at, case when bytes > 131072 then bytes end)
        on conflict on constraint job_pkey do nothing;
    if not found then
        -- A destination that was taken from the job type is not compared, since the type may have had another one when the job was
        -- first enqueued.
        return coalesce(tailcar_difference(job_id, job_type, case when declared.job_type is null then queue else destination end,
                                           payload, group_name, due_at),
                        'KNOWN');
    end if;

    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    values (tailcar_event_id(job_type, job_id, 0), job_id, job_type, queue, 0, tailcar_message(1, job_type, job_id, 0),
            ordering_key, trace_header, coalesce(due_at, now()), coalesce(parked, due_at, now()));
    return 'CREATED';
end
$function$;
