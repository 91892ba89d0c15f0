-- Makes the commit of this transaction wait for the disk, also where synchronous_commit is off.
CREATE OR REPLACE FUNCTION tailcar_flush_commit()
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    if pg_catalog.current_setting('synchronous_commit') = 'off' then
        perform pg_catalog.set_config('synchronous_commit', 'local', true);
    end if;
end
$function$;
