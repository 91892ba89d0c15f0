-- Builds the row in job_death for a job that leaves the outbox at `moment`. tailcar_record_death explains `error` and by_service, and
-- tailcar_cancel_open_parts with_parent.
CREATE OR REPLACE FUNCTION tailcar_death_of(
    its outbox,
    reason text,
    error text,
    by_service boolean,
    with_parent boolean,
    moment timestamp with time zone
)
 RETURNS job_death
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select (its.job_id, its.destination, its.job_type, reason, coalesce(error, its.last_error), its.last_ending, its.enqueued_at,
            moment, case when by_service is not null then moment end, by_service is true, its.attempt_count, its.blocked_count,
            its.deferred_count, its.max_attempts, its.max_age, its.awaits_max_attempts, its.awaits_max_age, its.redrive_generation,
            its.workflow_generation, its.turn_group, its.send_round, its.sent_at, its.parent_id, with_parent,
            case when by_service is not null then its.lease_until end, false)::job_death
$function$;
