-- Returns the payload_bytes of a job: the size of its payload's text if that is above 128 KiB, and otherwise null. It raises an
-- error if no consumer could receive the payload.
CREATE OR REPLACE FUNCTION tailcar_payload_bytes(payload jsonb)
 RETURNS integer
 LANGUAGE plpgsql
 IMMUTABLE PARALLEL SAFE STRICT
AS $function$
declare
    bytes constant integer := octet_length(tailcar_payload_text(payload));
begin
    if bytes is null then
        perform tailcar_reject_job(tailcar_payload_error(payload));
    end if;
    return case when bytes > 131072 then bytes end;
end
$function$;
