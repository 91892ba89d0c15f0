-- Returns the destination of a job whose writer has named none.
CREATE OR REPLACE FUNCTION tailcar_destination_of(name text)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return coalesce((select destination from tailcar_job_type where job_type = name collate "C"), name);
end
$function$;
