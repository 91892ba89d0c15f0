-- Returns the ranges of transaction ids whose rows the snapshot `seen` may have missed. Those are the transactions that were
-- open, the one that took the snapshot (`reader`), and all later ones, for which last_id is null. Searching by these ids finds a
-- late commit at once, however long its transaction was open.
CREATE OR REPLACE FUNCTION tailcar_unseen(seen pg_snapshot, reader xid8)
 RETURNS TABLE(first_id xid8, last_id xid8)
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select id, id from pg_snapshot_xip(seen) as id
     union all
    select reader, reader where reader < pg_snapshot_xmax(seen)
     union all
    select coalesce(pg_snapshot_xmax(seen), '0'), null
$function$;
