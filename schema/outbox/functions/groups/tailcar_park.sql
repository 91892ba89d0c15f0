-- This trigger parks a group's job whenever it is given back, redriven or rescheduled, so that it has to be admitted again. It
-- moves the job's real due time into ready_at, and restores that time if the job dies.
CREATE FUNCTION tailcar_park()
 RETURNS trigger
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    if new.status not in ('PENDING', 'RETRY') then
        new.next_attempt_at := coalesce(old.ready_at, new.next_attempt_at);
        new.ready_at := null;
    elsif new.next_attempt_at = tailcar_parked() then
        new.ready_at := coalesce(new.ready_at, new.next_attempt_at);
    -- Park a job that was parked and has a new time, has changed its status, or is now due in the future. That leaves
    -- out a job that tailcar_let_in is admitting, and one that is admitted already and stays due.
    elsif new.ready_at is not null or new.status <> old.status or new.next_attempt_at > clock_timestamp() then
        new.ready_at := new.next_attempt_at;
        new.next_attempt_at := tailcar_parked();
    end if;
    return new;
end
$function$;
