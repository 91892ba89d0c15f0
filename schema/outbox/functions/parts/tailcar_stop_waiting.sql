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
    insert into outbox (job_id, destination, job_type, ordering_key, trace_header, payload_bytes, has_window, created_at, parent_id,
                        part_size, is_parent, max_attempts, max_age, awaits_max_attempts, awaits_max_age, redrive_generation,
                        workflow_generation, send_round, turn_group, is_parked, enqueued_at, next_attempt_at, send_at)
    select waited.job_id, waited.destination, waited.job_type, ordering_key, trace_header, payload_bytes, dataset is not null, created_at,
           parent_id, part_size, true, max_attempts, max_age, awaits_max_attempts, awaits_max_age, redrive_generation,
           workflow_generation, send_round, line.name, line.name is not null, greatest(run_at, clock_timestamp()),
           greatest(run_at, now()), case when line.name is null then greatest(run_at, now()) end
      from waited
     cross join lateral (select * from job where job_id = waited.job_id offset 0) as request
      left join tailcar_limit as rule on rule.destination = waited.destination
     cross join lateral (select tailcar_turn_group(group_name, waited.job_type, rule)) as line (name)
     order by waiting_since;
    get diagnostics moved = row_count;
    return moved;
end
$function$;
