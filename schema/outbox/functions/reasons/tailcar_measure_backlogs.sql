-- Records each destination's backlog in tailcar_backlog, from which the console tells whether it grows and why its jobs wait.
-- It reads up to `most` due jobs of each, and skips a destination that was measured recently or has fewer than 20.
CREATE OR REPLACE FUNCTION tailcar_measure_backlogs(most bigint)
 RETURNS void
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET enable_bitmapscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    least_size  constant integer := 20;
    sample_size constant integer := 2000;
    queue       text collate "C" := '';
    size        bigint;
begin
    delete from tailcar_backlog where measured_at < now() - interval '1 hour';
    loop
        select destination into queue from outbox where enqueued_at <= now() and destination > queue order by destination limit 1;
        exit when not found;
        -- A larger backlog takes longer to measure, so it is measured less often. The interval is at least 10 seconds,
        -- and is 50 seconds for a million jobs.
        continue when (select measured_at + greatest(10, jobs / 20000) * interval '1 second' > now()
                         from tailcar_backlog
                        where destination = queue
                        order by measured_at desc
                        limit 1);

        select count(*) into size
          from (select from outbox where destination = queue and enqueued_at <= now() limit most) as due;
        continue when size < least_size;

        with class as materialized (
            select * from tailcar_survey(queue, most)
        ), sample as materialized (
            select group_name
              from (select nullif(turn_group, tailcar_no_group()) as group_name
                      from outbox
                     where destination = queue and enqueued_at <= now()
                       and exists (select from tailcar_turn where destination = queue)
                     limit most) as due
             where random() * size < sample_size
        )
        insert into tailcar_backlog (destination, jobs, job_type, type_share, group_name, group_share, survey)
        select queue, size, of_type.job_type, of_type.share, of_group.group_name, of_group.jobs / sampled.jobs,
               (select jsonb_agg(class) from class where size >= sample_size)
          from (select count(*)::double precision as jobs from sample) as sampled
          left join (select job_type, sum(jobs) / sum(sum(jobs)) over () as share from class group by 1 order by 2 desc, 1 limit 1)
                 as of_type on true
          left join (select group_name, count(*) as jobs from sample where group_name <> '' group by 1 order by 2 desc, 1 limit 1)
                 as of_group on true
            on conflict do nothing;
    end loop;
end
$function$;
