-- pipeline::named_events
--
-- $1 a publisher's id, $2 the beginning of an event's id or null, $3 a queue or '', $4 the most events.
--
-- The index of publishers' ids begins with the queue, so the statement jumps from one queue to the next in it.
with recursive queue (name) as (
    (select destination from tailcar_outbox.integration_event where external_id is not null order by destination, external_id limit 1)
    union all
    select (select destination
              from tailcar_outbox.integration_event
             where external_id is not null and destination > queue.name
             order by destination, external_id
             limit 1)
      from queue
     where queue.name is not null
)
select event_id as "event_id!"
  from (select event.*
          from queue
         cross join lateral (select event_id, destination, sequence
                               from tailcar_outbox.integration_event
                              where destination = queue.name and external_id = $1
                              limit 1) as event
         union
        (select event_id, destination, sequence
           from tailcar_outbox.integration_event
          where event_id >= $2::text collate "C" and event_id < $2 || 'g' collate "C"
          order by event_id
          limit $4)) as found
 where $3 in ('', destination)
 order by sequence desc
 limit $4
