-- Completes the first 32 digits of a longer id, since the id of a Django task's result has no more. Any other text is returned as it is.
CREATE OR REPLACE FUNCTION tailcar_full_id(id text)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    if length(id) = 32 then
        return (select coalesce(min(job_id), id collate "C") from job where job_id >= id collate "C" and job_id < (id || 'g') collate "C");
    end if;
    return id;
end
$function$;
