-- This trigger parks a group's job whenever it is given back, redriven or rescheduled, so that it has to be admitted again. It
-- moves the job's real due time into ready_at, and restores that time if the job dies.
CREATE OR REPLACE FUNCTION tailcar_park()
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
    -- The job is parked in three cases: it was parked already and has been given a new time, its status has changed (as when it
    -- is given back or redriven), or its new time is in the future. None of these applies to a job that tailcar_let_in is
    -- admitting, since that function clears ready_at, or to an admitted job that stays due.
    elsif new.ready_at is not null or new.status <> old.status or new.next_attempt_at > clock_timestamp() then
        new.ready_at := new.next_attempt_at;
        new.next_attempt_at := tailcar_parked();
    end if;
    return new;
end
$function$;
