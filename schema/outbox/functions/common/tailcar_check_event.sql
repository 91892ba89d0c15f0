-- Implements the CHECK constraint of outbox_event. It raises an error that names the first rule that the row breaks.
CREATE OR REPLACE FUNCTION tailcar_check_event(
    event_id text,
    job_id text,
    event_type text,
    redrive_generation integer,
    attributes jsonb,
    status text,
    attempt_count integer,
    send_round integer,
    dead_reason text,
    created_at timestamp with time zone,
    next_attempt_at timestamp with time zone,
    published_at timestamp with time zone
)
 RETURNS boolean
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE
AS $function$
declare
    broken text := case false
        when least(attempt_count, send_round) >= 0 then 'outbox_event_counts_not_negative'
        when event_id = case event_type when 'tailcar-event' then coalesce(job_id, event_id)
                                        else event_type || ':' || job_id || ':' || redrive_generation::text end
        then 'outbox_event_id_is_derived'
        when least(created_at, next_attempt_at) >= '0001-01-01 00:00Z'
             and greatest(created_at, next_attempt_at) < '10000-01-01 00:00Z' then 'outbox_event_times_are_readable'
    end;
begin
    -- Most new rows have nothing that could break the remaining rules. So those rules are guarded by `if`, which makes
    -- inserts cheaper: each transaction prepares only the PL/pgSQL expressions that it reaches.
    if status <> 'NEW' or dead_reason is not null or published_at is not null then
        broken := least(broken, case false
            when (status = 'DEAD') = (dead_reason is not null) then 'outbox_event_dead_has_reason'
            when (status = 'PUBLISHED') = (published_at is not null) then 'outbox_event_published_has_time'
            when status in ('NEW', 'PUBLISHED', 'DEAD') then 'outbox_event_status_is_known'
        end);
    end if;
    if event_type = 'tailcar-event' or job_id is null or attributes is not null then
        broken := least(broken, case false
            when jsonb_typeof(attributes) = 'object'
                 and not pg_catalog.jsonb_path_exists(attributes, '$.* ? (@.type() <> "string")')
            then 'outbox_event_attributes_are_texts'
            when event_type <> 'tailcar-event' or octet_length(event_id) = 64 and event_id !~ '[^0-9a-f]'
            then 'outbox_event_for_others_has_hex_id'
            when job_id is not null or event_type = 'tailcar-event' then 'outbox_event_has_job'
        end);
    end if;
    if broken is null then
        return true;
    end if;
    raise check_violation using table = 'outbox_event', constraint = broken,
        message = pg_catalog.format('new row for relation "outbox_event" violates check constraint "%s"', broken),
        detail = pg_catalog.format('Its event_id is %L.', event_id);
end
$function$;
