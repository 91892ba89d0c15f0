-- Pauses a destination for the time `base`. Until a job succeeds, each further pause is twice as long, up to `cap`. A call during
-- a pause doubles nothing, and only extends that pause to at least `base` from now.
--
-- It gives up if the destination's row stays locked, since the same statement may be recording the outcomes of other jobs. The
-- holder of the lock is usually pausing the destination too. Otherwise the next job that reports a busy service does.
CREATE OR REPLACE FUNCTION tailcar_pause(queue text, base interval, cap interval)
 RETURNS void
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
 SET lock_timeout TO '500ms'
AS $function$
begin
    if current_setting('tailcar.locked_lane', true) = queue then
        return;
    end if;
    insert into lane as known (destination, pause_count, paused_until)
    values (queue, 1, now() + least(base, cap))
        on conflict (destination) do update
       set pause_count  = known.pause_count + (known.paused_until is null or known.paused_until <= now())::integer,
           paused_by    = case when known.paused_until > now() then known.paused_by end,
           paused_until = case when known.paused_until > now() then greatest(known.paused_until, excluded.paused_until)
                               else now() + tailcar_backoff(base, cap, known.pause_count)
                          end;
exception when lock_not_available then
    -- The transaction's other jobs do not wait for the same lock again.
    perform set_config('tailcar.locked_lane', queue, true);
end
$function$;
