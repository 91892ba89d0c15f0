-- Written by `make prepare`. Edit the comments here, but change the rest with a migration.

-- Each row is a stored schedule, with its ticks as of now. A tick that was enqueued in advance is still the next one.
CREATE VIEW tailcar_schedule_detail AS
select job_type, key, cron, zone, payload, group_name, unset_fields, changed_at,
       least(next_tick, (select min(tick) from unnest(recent_ticks) as tick
                          where tick > statement_timestamp() and due_at is not null)) as next_tick,
       (select max(tick) from unnest(recent_ticks) as tick where tick <= statement_timestamp()) as last_tick,
       (select job_id from unnest(recent_ticks, recent_job_ids) as recent (tick, job_id)
         where tick <= statement_timestamp() order by tick desc limit 1) as last_job_id,
       error, failed_at, due_at, skipped_tick, skipped_at
  from tailcar_stored_schedule
 where ends_at = 'infinity';
