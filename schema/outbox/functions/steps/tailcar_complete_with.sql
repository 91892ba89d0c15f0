-- Ends a claim whose handler has succeeded, and stores its output. With {"result": …}, or without an output, it completes the job.
-- With {"checkpoint": …, "done": …, "total": …} it commits a step, which may also have `wait_for`, and `sleep` or `timeout` in
-- seconds. It raises the errors of tailcar_complete_or_fail.
CREATE OR REPLACE FUNCTION tailcar_complete_with(id text, holder uuid, run_ms bigint, output jsonb)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    name  constant text := case when output ? 'checkpoint' then 'checkpoint' else 'result' end;
    value constant jsonb := output -> name;
    error constant text := tailcar_output_error(name, value);
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    elsif name = 'result' then
        perform tailcar_complete_or_fail(id, holder, run_ms, value);
    else
        perform tailcar_end_step(id, holder, value, (output ->> 'done')::bigint, (output ->> 'total')::bigint,
                                 output ->> 'wait_for', (output ->> 'sleep')::double precision, (output ->> 'timeout')::double precision);
    end if;
end
$function$;
