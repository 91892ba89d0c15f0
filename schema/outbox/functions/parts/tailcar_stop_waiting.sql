-- Moves those of the given jobs that are in job_waiting to the outbox, and returns their number. Only now does each begin to age, and
-- join its group's line.
CREATE OR REPLACE FUNCTION tailcar_stop_waiting(job_ids text[])
 RETURNS integer
 LANGUAGE plpgsql
AS $function$
declare
    moved integer;
begin
    with waited as (
        delete from job_waiting where job_id = any(job_ids collate "C") returning *
    )
    insert into outbox
    select new.*
      from (select *, clock_timestamp() as moment, nextval('tailcar_order_seq') as place from waited order by waiting_since) as released
     cross join lateral (select * from job where job_id = released.job_id offset 0) as request
      left join tailcar_limit as rule on rule.destination = released.destination
     cross join tailcar_outbox_row(row(request.*)::job, moment, place, run_at, max_attempts, max_age, null, rule, awaits_max_attempts,
                                   awaits_max_age, redrive_generation, workflow_generation, send_round, is_parent => true) as new
     order by waiting_since;
    get diagnostics moved = row_count;
    return moved;
end
$function$;
