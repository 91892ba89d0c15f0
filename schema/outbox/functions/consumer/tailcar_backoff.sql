-- Returns the wait `base`, doubled `doublings` times, but no more than `cap`.
CREATE OR REPLACE FUNCTION tailcar_backoff(base interval, cap interval, doublings integer)
 RETURNS interval
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
AS $function$
    select pg_catalog.make_interval(secs => least(date_part('epoch', base) * power(2, least(doublings, 30)),
        date_part('epoch', cap)))
$function$;
