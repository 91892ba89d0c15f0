-- Deletes up to 10,000 counters of tailcar_admission that are older than the period of each of the destination's rates. It
-- searches from the time `since`, and returns the time from which the next call should search.
CREATE OR REPLACE FUNCTION tailcar_expire_counts(rule tailcar_limit, since timestamp with time zone, moment timestamp with time zone)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
AS $function$
declare
    most    constant integer := 10000;
    until   constant timestamptz := moment - greatest(rule.period, rule.group_period, '0');
    expired integer;
begin
    delete from tailcar_admission
     where ctid = any(array(
           select ctid
             from tailcar_admission
            where destination = rule.destination and jobs > 0 and admitted_at > '-infinity' and admitted_at between since and until
            order by admitted_at
            limit most));
    get diagnostics expired = row_count;
    return case when expired < most then greatest(since, until) else since end;
end
$function$;
