-- Returns the stored settings of a job type, or null if no pipeline has declared it yet.
--
-- The result is also null for a writer that was granted access table by table, and may not read tailcar_job_type. Such a writer
-- must still be able to enqueue, and its jobs get the type's settings when they are claimed.
CREATE OR REPLACE FUNCTION tailcar_declared_type(name text)
 RETURNS tailcar_job_type
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    declared tailcar_job_type;
begin
    if has_table_privilege('tailcar_job_type'::regclass, 'select') then
        select * into declared from tailcar_job_type where job_type = name collate "C";
    end if;
    return declared;
end
$function$;
