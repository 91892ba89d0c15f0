-- Pauses a destination for the time `base`. Until a job succeeds, each further pause is twice as long, up to `cap`. A call during
-- a pause doubles nothing, and only extends that pause to at least `base` from now.
CREATE OR REPLACE FUNCTION tailcar_pause(queue text, base interval, cap interval, OUT paused_until timestamp with time zone)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
 SET lock_timeout TO '5s'
AS $function$
#variable_conflict use_column
begin
    insert into lane as known (destination, pause_count, paused_until)
    values (queue, 1, now() + least(base, cap))
        on conflict (destination) do update
       set pause_count  = known.pause_count + (known.paused_until is null or known.paused_until <= now())::integer,
           paused_by    = case when known.paused_until > now() then known.paused_by end,
           paused_until = case when known.paused_until > now() then greatest(known.paused_until, excluded.paused_until)
                               else now() + tailcar_backoff(base, cap, known.pause_count)
                          end
    returning known.paused_until into paused_until;
end
$function$;
