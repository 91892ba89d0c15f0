-- pipeline::parents
--
-- $1 the ids of jobs. The reason of a dismissed part is looked for among a parent's newest deaths only, since many parts may be
-- cancelled.
select waiting.job_id, waiting.job_type, waiting.destination,
       (select job_key from tailcar_outbox.job where job_id = waiting.job_id) as key,
       (select max(noted_at) from tailcar_outbox.job_part_note where (destination, parent_id) = (counts.destination, waiting.job_id))
           as noted_at,
       (select destination from tailcar_outbox.tailcar_job_type where job_type = waiting.job_type and destination <> waiting.destination)
           as belongs_in,
       counts.parts as "parts!", counts.succeeded as "succeeded!", counts.dead as "dead!", counts.cancelled as "cancelled!",
       case when counts.counts_dead then 0 else counts.holding end + nested.holding as "holding!",
       exists (select
                 from tailcar_outbox.job_death
                where parent_id = any(tailcar_outbox.tailcar_family(waiting.job_id) collate "C") and dead_reason <> 'STALE'
                  and dismissed_at is null and is_undone) as "has_undone_part!",
       (select left(split_part(error, e'\n', 1), 500) from tailcar_outbox.tailcar_job_status(waiting.job_id)) as error,
       coalesce((select dead_reason
                   from (select dead_reason, dismissed_at, finished_at
                           from tailcar_outbox.job_death
                          where counts.dead > 0 and parent_id = waiting.job_id
                          order by finished_at desc
                          limit 5000) as newest
                  where dead_reason not in ('CANCELLED', 'STALE') and (dismissed_at is null or counts.holding = 0)
                  order by finished_at desc
                  limit 1),
                nested.dead_reason) as dead_reason
  from tailcar_outbox.job_waiting as waiting
 cross join tailcar_outbox.tailcar_part_counts(waiting.job_id) as counts
 cross join lateral (select count(*) as holding, (array_agg(dead_reason order by finished_at desc))[1] as dead_reason
                       from unnest(tailcar_outbox.tailcar_family(waiting.job_id)) as member
                      cross join lateral (select dead_reason, finished_at
                                            from tailcar_outbox.job_death
                                           where parent_id = member collate "C" and dead_reason <> 'STALE' and dismissed_at is null
                                           limit 5000) as dead
                      where member <> waiting.job_id
                        and (select not counts_dead and released_at is null from tailcar_outbox.job_parent where job_id = member)) as nested
 where waiting.job_id = any($1)
 order by waiting_since, waiting.job_id
