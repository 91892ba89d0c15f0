-- Creates or replaces the schedule with this type and key, in the caller's transaction. Returns CREATED, CHANGED or UNCHANGED.
-- The change takes effect at the commit (see tailcar_commit_schedule). Only the Python library passes unset_fields.
CREATE OR REPLACE FUNCTION tailcar_set_schedule(
    job_type text,
    key text,
    cron text,
    zone text DEFAULT 'UTC'::text,
    payload jsonb DEFAULT '{}'::jsonb,
    group_name text DEFAULT NULL::text,
    unset_fields jsonb DEFAULT NULL::jsonb
)
 RETURNS text
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    invalid constant record := tailcar_schedule_error(job_type, key, cron, zone, payload, group_name);
    asked   tailcar_stored_schedule;
    known   tailcar_stored_schedule;
begin
    if invalid.message is not null then
        raise invalid_parameter_value using message = invalid.message, column = invalid.argument, constraint = 'tailcar_bad_payload';
    end if;
    select $1, $2, array_to_string(tailcar_cron_fields($3), ' '), $4, $5, $6, $7, extract(epoch from clock_timestamp()) * 1000000
      into asked.job_type, asked.key, asked.cron, asked.zone, asked.payload, asked.group_name, asked.unset_fields, asked.version;

    -- It repeats if another transaction has created the schedule meanwhile.
    loop
        -- Even an unchanged row is locked, or an edit that commits earlier could win over this call.
        select * into known
          from tailcar_stored_schedule
         where (job_type, key, ends_at) = (asked.job_type, asked.key, 'infinity')
           for no key update;
        exit when found;
        insert into tailcar_stored_schedule (job_type, key, version, cron, zone, payload, unset_fields, group_name, changed_at)
        values (asked.job_type, asked.key, asked.version, asked.cron, asked.zone, asked.payload, asked.unset_fields, asked.group_name,
                now())
            on conflict do nothing;
        if found then
            return 'CREATED';
        end if;
    end loop;
    if (known.cron, known.zone, known.payload, known.unset_fields, known.group_name)
       is not distinct from (asked.cron, asked.zone, asked.payload, asked.unset_fields, asked.group_name) then
        return 'UNCHANGED';
    end if;
    update tailcar_stored_schedule
       set (cron, zone, payload, unset_fields, group_name) = (asked.cron, asked.zone, asked.payload, asked.unset_fields, asked.group_name),
           (version, changed_at) = (greatest(asked.version, version + 1), now()),
           (enqueued_until, next_tick, due_at, error, failed_at) = (null, null, null, null, null)
     where (job_type, key, ends_at) = (asked.job_type, asked.key, 'infinity');
    return 'CHANGED';
end
$function$;
