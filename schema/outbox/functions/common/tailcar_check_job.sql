-- Implements the CHECK constraint of job. It raises an error that names the first rule that the row breaks.
CREATE OR REPLACE FUNCTION tailcar_check_job(
    job_id text,
    job_type text,
    destination text,
    status text,
    attempt_count integer,
    max_attempts integer,
    blocked_count integer,
    deferred_count integer,
    redrive_generation integer,
    requeue_count integer,
    claimed_by uuid,
    lease_until timestamp with time zone,
    dead_reason text,
    finished_at timestamp with time zone,
    dismissed_at timestamp with time zone,
    enqueued_at timestamp with time zone,
    next_attempt_at timestamp with time zone,
    max_age interval,
    artifact_key text,
    artifact_offset bigint,
    artifact_length bigint,
    dataset text,
    window_start timestamp with time zone,
    window_generation integer
)
 RETURNS boolean
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE
AS $function$
declare
    broken text := case false
        when attempt_count between 0 and max_attempts then 'job_attempts_in_range'
        when least(blocked_count, deferred_count, redrive_generation, requeue_count) >= 0 then 'job_counts_not_negative'
        when destination not like '%.fifo' or job_type = 'tailcar-event' then 'job_destination_is_no_fifo_queue'
        when destination <> '' then 'job_destination_not_empty'
        when octet_length(job_id) = 64 and job_id !~ '[^0-9a-f]' then 'job_id_is_hex'
        when max_age > interval '0' then 'job_max_age_positive'
        when max_attempts >= 1 then 'job_max_attempts_positive'
        when least(enqueued_at, next_attempt_at) >= '0001-01-01 00:00Z'
             and greatest(enqueued_at, next_attempt_at) < '10000-01-01 00:00Z' then 'job_times_are_readable'
        when job_type <> '' then 'job_type_not_empty'
    end;
begin
    -- Most new rows have nothing that could break the remaining rules. So those rules are guarded by `if`, which makes
    -- inserts cheaper: each transaction prepares only the PL/pgSQL expressions that it reaches.
    if status <> 'PENDING' or pg_catalog.num_nonnulls(claimed_by, lease_until, dead_reason, finished_at, dismissed_at) > 0 then
        broken := least(broken, case false
            when (status = 'CLAIMED') = (claimed_by is not null) then 'job_claimed_has_holder'
            when (status = 'CLAIMED') = (lease_until is not null) then 'job_claimed_has_lease'
            when attempt_count > 0 or status not in ('CLAIMED', 'SUCCEEDED') then 'job_claimed_was_tried'
            when (status = 'DEAD') = (dead_reason is not null) then 'job_dead_has_reason'
            when dismissed_at is null or status = 'DEAD' then 'job_dismissed_is_dead'
            when status in ('PENDING', 'CLAIMED', 'RETRY', 'SUCCEEDED', 'DEAD') then 'job_status_is_known'
            when (status in ('SUCCEEDED', 'DEAD')) = (finished_at is not null) then 'job_terminal_is_finished'
        end);
    end if;
    if pg_catalog.num_nonnulls(artifact_key, artifact_offset, artifact_length, dataset, window_start, window_generation) > 0 then
        broken := least(broken, case false
            when artifact_offset >= 0 and artifact_length > 0 then 'job_artifact_part_in_range'
            when pg_catalog.num_nulls(artifact_key, artifact_offset, artifact_length) in (0, 3) then 'job_artifact_part_is_whole'
            when pg_catalog.num_nulls(dataset, window_start, window_generation) in (0, 3) then 'job_window_is_whole'
            when window_start between '1677-09-22T00:00:00Z' and '2262-04-11T00:00:00Z' then 'job_window_start_is_readable'
        end);
    end if;
    if broken is null then
        return true;
    end if;
    raise check_violation using table = 'job', constraint = broken,
        message = pg_catalog.format('new row for relation "job" violates check constraint "%s"', broken),
        detail = pg_catalog.format('Its job_id is %L.', job_id);
end
$function$;
