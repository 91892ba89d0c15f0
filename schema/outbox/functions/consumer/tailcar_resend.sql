-- Has a new message sent for a job at the time `due`, or once the job is admitted if it is parked. The caller must have locked the
-- job's row, and may then delete the current message.
CREATE OR REPLACE FUNCTION tailcar_resend(id text, due timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    -- A relay may have sent the job's message but not yet marked it. Raising send_round keeps that mark from undoing the resend.
    update outbox
       set (send_at, sent_at, hidden_until, send_round, send_failures, send_error) = (due, null, null, send_round + 1, 0, null)
     where job_id = id collate "C" and not is_parked;
end
$function$;
