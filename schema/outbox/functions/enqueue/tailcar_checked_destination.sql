-- Returns the destination of a new job, or raises an error if no consumer could run the job. A table's checks would cost each
-- statement far more, since PostgreSQL plans them anew every time.
CREATE OR REPLACE FUNCTION tailcar_checked_destination(job_id text, job_type text, max_attempts integer, max_age interval, destination text)
 RETURNS text
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE
AS $function$
begin
    if (octet_length(job_id) in (32, 64) and job_id collate "C" !~ '[^0-9a-f]' and job_type <> '' and destination <> ''
        and destination collate "C" not like '%.fifo' and coalesce(max_attempts >= 1, true) and coalesce(max_age > '0', true)) then
        return destination;
    end if;
    raise check_violation using message = case
        when coalesce(job_type, '') = '' then 'job_type is empty'
        when coalesce(destination, '') = '' then 'destination is empty'
        when destination collate "C" like '%.fifo'
            then format('the destination %s is a FIFO queue, which carries only integration events', destination)
        when max_attempts < 1 then 'max_attempts is below 1'
        when max_age <= '0' then 'max_age is not above zero'
        else 'job_id is not 32 or 64 hex digits in lower case'
    end;
end
$function$;
