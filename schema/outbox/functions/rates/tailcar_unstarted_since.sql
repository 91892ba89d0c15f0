-- Finds a job of the group that is admitted but has not started, and returns when it was admitted. Returns null if there is none.
CREATE OR REPLACE FUNCTION tailcar_unstarted_since(queue text, name text)
 RETURNS timestamp with time zone
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    places constant int8multirange := coalesce((tailcar_catch_up(queue, name)).admitted, '{[-9223372036854775808,)}');
begin
    -- The search begins with the newest job, which is the least likely to have started.
    return (select since
              from (select job_id
                      from tailcar_turn
                     where destination = queue and state = 'admitted' and group_name = name and place >= lower(places)
                       and not has_lapsed
                     order by place desc) as turn
             cross join lateral (select next_attempt_at as since
                                   from outbox
                                  where job_id = turn.job_id and status <> 'CLAIMED'
                                  limit 1) as job
             limit 1);
end
$function$;
