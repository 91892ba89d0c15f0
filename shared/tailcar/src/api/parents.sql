-- pipeline::parents
--
-- $1 the ids of jobs. The dead reason is looked for among a parent's newest deaths only, since many parts may be cancelled.
select waiting.job_id, waiting.job_type, waiting.destination,
       (select job_key from tailcar_outbox.job where job_id = waiting.job_id) as key,
       (select max(noted_at) from tailcar_outbox.job_part_note where (destination, parent_id) = (waiting.destination, waiting.job_id))
           as noted_at,
       counts.parts as "parts!", counts.succeeded as "succeeded!", counts.dead as "dead!", counts.cancelled as "cancelled!",
       case when counts.counts_dead then 0 else counts.holding end as "holding!",
       (select dead_reason
          from (select dead_reason, dismissed_at, finished_at
                  from tailcar_outbox.job_death
                 where counts.dead > 0 and parent_id = waiting.job_id
                 order by finished_at desc
                 limit 5000) as newest
         where dead_reason not in ('CANCELLED', 'STALE') and (dismissed_at is null or counts.holding = 0)
         order by finished_at desc
         limit 1) as dead_reason
  from tailcar_outbox.job_waiting as waiting
 cross join tailcar_outbox.tailcar_part_counts(waiting.job_id) as counts
 where waiting.job_id = any($1)
 order by waiting_since, waiting.job_id
