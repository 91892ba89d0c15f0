-- Describes a destination's limits for people.
CREATE OR REPLACE FUNCTION tailcar_limit_text(rule tailcar_limit)
 RETURNS text
 LANGUAGE sql
 STABLE
AS $function$
    select coalesce(nullif(concat_ws(', ',
               case when rule.in_order then 'in order'
                    when rule.quiet is not null
                    then format('latest %s after %s s of quiet, or %s s at most', array_to_string(rule.replaces, ' and '),
                                date_part('epoch', rule.quiet), date_part('epoch', rule.at_most))
                    else 'concurrency ' || rule.concurrency
               end,
               'group rate ' || rule.group_rate || ' per ' || date_part('epoch', rule.group_period) || ' s',
               'destination rate ' || rule.rate || ' per ' || date_part('epoch', rule.period) || ' s'), ''), 'none')
$function$;
