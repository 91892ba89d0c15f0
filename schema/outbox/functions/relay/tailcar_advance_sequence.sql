-- Raises the sequence tailcar_order_seq to the current time, in microseconds since 1970, if it is more than a second
-- behind. It never lowers the sequence.
--
-- Events with the same ordering key are sent to a FIFO queue in the order of its numbers. A restore or logical replication can
-- leave the sequence below the numbers that are already stored, and new events would then overtake older ones. The clock advances
-- faster than inserts draw numbers, so the current time is above the stored numbers, and no row has to be read to find the highest.
CREATE OR REPLACE FUNCTION tailcar_advance_sequence()
 RETURNS void
 LANGUAGE plpgsql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    clock  constant bigint := extract(epoch from clock_timestamp()) * 1000000;
    -- The sequence may lag by a second, so that few calls need the lock. That margin also keeps setval from lowering it, since
    -- concurrent inserts cannot draw a million numbers between the second check and setval.
    lowest constant bigint := clock - 1000000;
begin
    if (select last_value from tailcar_order_seq) >= lowest then
        return;
    end if;
    begin
        -- Without the lock, the slower of two callers could set the sequence back.
        perform pg_advisory_xact_lock(hashtext('tailcar_advance_sequence'), 0);
        perform setval('tailcar_order_seq', clock) from tailcar_order_seq where last_value < lowest;
        -- Rolling this block back releases the lock before the caller commits. It does not undo setval.
        raise sqlstate 'TC001';
    exception
        when sqlstate 'TC001' then null;
    end;
end
$function$;
