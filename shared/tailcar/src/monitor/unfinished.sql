-- gauges::first_unfinished
--
-- $1 the most jobs of each kind in a destination, $2 whether those that are due or those that are not.
with recursive place (destination) as (
    (select destination from tailcar_outbox.outbox where enqueued_at > '-infinity' order by 1 limit 1)
    union all
    select (select destination
              from tailcar_outbox.outbox
             where enqueued_at > '-infinity' and destination > place.destination
             order by 1
             limit 1)
      from place
     where place.destination is not null
)
select place.destination as "destination!", job_type as "job_type!",
       case when $2 and status = 'SLEEPING' then 'PENDING' else status end as "status!", count(*) as "count!",
       count(*) filter (where is_parked) as "parked!", (extract(epoch from now() - min(since)) * 1000)::bigint as "oldest_ms!"
  from place
 -- Separate branches, since `(enqueued_at <= now()) = $2` would be no range of the index.
 cross join lateral (
       (select job_type, status, enqueued_at as since, false as is_parked
          from tailcar_outbox.outbox
         where not $2 and destination = place.destination and enqueued_at > now()
         order by enqueued_at
         limit (select $1::bigint))
       union all
       (select job_type, status, enqueued_at, false
          from (select job_type, status, enqueued_at, turn_group
                  from tailcar_outbox.outbox
                 where $2 and destination = place.destination and enqueued_at <= now()
                 order by enqueued_at
                 limit (select 10 * $1::bigint)) as due
         where turn_group is null
         limit (select $1::bigint))
       union all
       -- Jobs of groups that have had their turn. A step keeps the turn, and renews enqueued_at.
       select job.job_type, job.status, greatest(turn.admitted_at, job.enqueued_at), false
         from unnest(array['admitted', 'retrying', 'pausing']) as wanted
        cross join lateral (select job_id, admitted_at
                              from tailcar_outbox.tailcar_turn
                             where $2 and destination = place.destination and state = wanted
                             order by group_name, tailcar_turn.place
                             limit (select $1::bigint)) as turn
        cross join lateral (select job_type, status, enqueued_at
                              from tailcar_outbox.outbox
                             where job_id = turn.job_id and enqueued_at <= now()
                             limit 1) as job
       union all
       -- Those whose time has come without anybody noticing.
       select job_type, 'PENDING', wake_at, true
         from (select job_type, state, wake_at
                 from tailcar_outbox.tailcar_turn
                where $2 and destination = place.destination and wake_at <= now()
                order by wake_at
                limit (select $1::bigint)) as overdue
        where state = 'scheduled'
       union all
       -- Those that wait for their turn are only as late as the admission is. But the whole wait counts for a job without a
       -- group that shares a group's limit, since its writer may know nothing of that limit. A job that is locked cannot be
       -- admitted, so it is as late as its lock is old.
       (select job_type, case when admitted_at is null then 'PENDING' else 'RETRY' end,
               case when group_name = tailcar_outbox.tailcar_no_group()
                         and (select tailcar_outbox.tailcar_limits_groups(place.destination)) then enqueued_at
                    when (select min(since) < now() - interval '1 minute' from tailcar_outbox.tailcar_open_transactions())
                    then least((select tailcar_outbox.tailcar_admission_due_at(place.destination)),
                               (select greatest(since, enqueued_at) from tailcar_outbox.tailcar_locked_by(job_id) where since is not null))
                    else (select tailcar_outbox.tailcar_admission_due_at(place.destination))
               end,
               true
          from tailcar_outbox.tailcar_turn
         where $2 and destination = place.destination and state = 'waiting'
         order by group_name, tailcar_turn.place
         limit (select $1::bigint))
       ) as oldest
 group by 1, 2, 3
 order by 1, 2, 3
