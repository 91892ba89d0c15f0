-- pipeline::troubled_schedules
--
-- $1 the most schedules to read for each trouble. In seconds: $2 how long a schedule may be due; $3 $4 the shortest and the
-- longest time for which a skipped tick is reported.
--
-- A failing schedule is due at its next retry, so it is overdue too if nobody makes that.
with troubled (trouble, job_type, key, at, error) as (
    (select 'failing', job_type, key, failed_at, error
       from tailcar_outbox.tailcar_schedule_detail
      where failed_at is not null
      order by failed_at
      limit (select $1::bigint))
    union all
    (select 'overdue', job_type, key, due_at, null
       from tailcar_outbox.tailcar_schedule_detail
      where due_at < now() - make_interval(secs => $2)
      order by due_at
      limit (select $1::bigint))
    union all
    select 'skipped', job_type, key, skipped_tick, null
      from (select job_type, key, skipped_tick, skipped_at, last_tick
              from tailcar_outbox.tailcar_schedule_detail
             where skipped_at > now() - make_interval(secs => $4)
             order by skipped_at desc
             limit (select $1::bigint)) as newest
     where skipped_at > now() - make_interval(secs => $3) or (last_tick > skipped_tick) is not true
)
select distinct on (trouble, job_type)
       trouble as "trouble!", job_type as "job_type!", key as "key!", at as "at!", error,
       count(*) over (partition by trouble, job_type) as "schedules!", count(*) over (partition by trouble) >= $1 as "is_capped!"
  from troubled
 order by trouble, job_type, at, key
