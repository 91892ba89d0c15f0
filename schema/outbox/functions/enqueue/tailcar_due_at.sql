-- Returns run_at if it is in the future, or null if the job is due at once.
CREATE OR REPLACE FUNCTION tailcar_due_at(run_at timestamp with time zone)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 STRICT
AS $function$
begin
    if run_at >= '10000-01-01 00:00Z' then
        perform tailcar_reject_job('run_at is after the year 9999');
    end if;
    return case when run_at > clock_timestamp() then run_at end;
end
$function$;
