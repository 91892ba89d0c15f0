-- Returns whether another transaction has locked a job's row in the outbox, for example to cancel the job. Testing for a lock takes
-- it, which writes to the row. So call this only for a row that has another transaction's id in xmax.
CREATE OR REPLACE FUNCTION tailcar_is_locked(id text)
 RETURNS boolean
 LANGUAGE plpgsql
AS $function$
begin
    perform from outbox where job_id = id collate "C" for no key update skip locked;
    return not found;
end
$function$;
