-- Returns the time since which work has been waiting for tailcar_admit in a destination, or now() if none is waiting.
CREATE OR REPLACE FUNCTION tailcar_admission_due_at(queue text)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return least(now(),
                 (select noted_at from tailcar_group_note where destination = queue collate "C" order by note_id limit 1),
                 (select greatest(look_at, (select admitted_at + period
                                              from tailcar_admission
                                              join tailcar_limit using (destination)
                                             where destination = queue collate "C" and group_name = ''
                                             order by admitted_at desc
                                             limit 1))
                    from tailcar_group_look
                   where destination = queue collate "C" and look_at > '-infinity'
                   order by look_at
                   limit 1));
end
$function$;
