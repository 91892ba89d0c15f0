-- Returns the live workers in a lane's column `senders`. `queue` identifies the queue at `url`, whichever endpoint that names.
CREATE OR REPLACE FUNCTION tailcar_senders(senders jsonb)
 RETURNS TABLE(id text, name text, url text, queue text)
 LANGUAGE sql
 STABLE
AS $function$
    select key, value ->> 'name', value ->> 'url', value ->> 'queue'
      from pg_catalog.jsonb_each(senders)
     where (value ->> 'until')::timestamptz > now()
$function$;
