-- Inserts one job with its row in the outbox. Returns CREATED, KNOWN if the request repeats an existing job, or else what differs
-- from that job (see tailcar_difference). A null destination, max_attempts or max_age comes from the job type.
--
-- It is the short cut of tailcar_insert_jobs_as_owner for a single job that has neither an artifact nor a window. Both run as
-- their owner, so that a writer can enqueue jobs without being allowed to read any.
CREATE OR REPLACE FUNCTION tailcar_write_job_as_owner(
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
    group_name text,
    unset_fields jsonb
)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    moment   constant timestamptz := clock_timestamp();
    sequence constant bigint := nextval('tailcar_order_seq');
    known    tailcar_job_type;
    queue    text;
    error    text;
    due_at   timestamptz;
    bytes    integer;
begin
    select * into known from tailcar_job_type as its where its.job_type = job_type collate "C";
    queue := coalesce(destination, known.destination, job_type);
    error := tailcar_job_error(job_type, payload, key, queue, max_attempts, max_age, group_name, job_id);
    if error is not null then
        perform tailcar_reject_job(error);
    end if;
    if not tailcar_payload_is_small(payload) then
        bytes := tailcar_payload_bytes(payload);
    end if;
    if run_at is not null then
        due_at := tailcar_due_at(run_at);
    end if;

    with written as (
        insert into job as job (job_id, job_type, destination, payload, payload_bytes, unset_fields, job_key, group_name,
                                ordering_key, trace_header, requested_at, requested_delay)
        values (job_id, job_type, queue, payload, bytes, unset_fields, left(key, 256), group_name, ordering_key, trace_header,
                coalesce(due_at, moment), due_at - moment)
            on conflict do nothing
        returning job as request
    )
    insert into outbox
    select new.*
      from written
      left join tailcar_limit as rule on rule.destination = queue collate "C"
     cross join tailcar_outbox_row(request, moment, sequence, due_at, max_attempts, max_age, known, rule) as new;
    if found then
        return 'CREATED';
    end if;
    return coalesce(tailcar_difference(job_id, job_type, destination, payload, group_name, due_at), 'KNOWN');
end
$function$;
