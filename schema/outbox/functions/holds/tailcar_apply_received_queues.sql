-- Gives tailcar_received_queue a row for each queue that a host's pipeline receives, and deletes the others. Only a host that goes
-- on running calls this, so the rows stay when the last one stops, and a queue that nobody polls is noticed.
CREATE OR REPLACE FUNCTION tailcar_apply_received_queues()
 RETURNS void
 LANGUAGE sql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    with declared as (
        select queue collate "C", bool_and(is_worker) as poll_expected
          from tailcar_hold
          join tailcar_host using (host_id)
         cross join jsonb_array_elements(job_types) as job_type
         cross join jsonb_array_elements_text(job_type -> 'received_queues') as queue
         group by 1
    ), removed as (
        delete from tailcar_received_queue where queue not in (select queue from declared)
    )
    insert into tailcar_received_queue (queue, poll_expected)
    (table declared except select queue, poll_expected from tailcar_received_queue)
        on conflict (queue) do update set (poll_expected, polled_at) = (excluded.poll_expected, now())
$function$;
