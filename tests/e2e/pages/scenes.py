"""Rows that make a stack look busy or broken, for the tests and the README's picture."""

EMPTY = """truncate job, job_failure, integration_event, lane, quarantined_message, operator_action, tailcar_throughput,
                    tailcar_job_type, tailcar_limit, tailcar_group_note, tailcar_group_look, tailcar_admission,
                    tailcar_worker, tailcar_type_throughput, tailcar_backlog, tailcar_stored_schedule"""

GROUPS = (
    """insert into tailcar_limit (destination, concurrency, in_order, group_rate, group_period, digest, held_until, applied_until)
       values ('bookings', 1, true, null, null, '', now(), 'infinity'), ('sync', 3, false, 100, '1 hour', '', now(), 'infinity')""",
    "insert into lane (destination) values ('bookings'), ('sync')",
    "select tailcar_enqueue_in_group('account ' || n % 3, 'booking', '{}', 'B-' || n, 'bookings') from generate_series(1, 12) n",
    "select tailcar_enqueue_in_group(case when n % 50 = 0 then 'globex' else 'acme' end, 'sync') from generate_series(1, 400) n",
    "select tailcar_admit('bookings'), tailcar_admit('sync')",
    "select tailcar_record_death(outbox, 'REFUSED', null) from outbox join job using (job_id) where job_key = 'B-1'",
)

BUSY = """
    select setseed(0.5);
    insert into lane (destination) values ('invoices'), ('mail'), ('webhooks');
    insert into tailcar_throughput (minute, succeeded, failed)
    select date_trunc('minute', now()) - n * interval '1 minute',
           jsonb_build_object('invoices', (20 + 30 * random() + case when n % 60 between 25 and 33 then 160 else 0 end)::int,
                              'mail', (380 + 90 * sin(n / 25.0) + 120 * random())::int,
                              'webhooks', (1100 - 350 * sin(n / 40.0) + 400 * random())::int),
           jsonb_build_object('webhooks', case when n between 100 and 108 then 170 else 0 end)
      from generate_series(0, 1440) as n;
    update tailcar_throughput
       set waited = (select jsonb_object_agg(key, jsonb_build_object('jobs', value::int, 'total_ms', value::int * ms,
                                                                     'longest_ms', 4 * ms))
                       from jsonb_each_text(succeeded), lateral (select (300 + value::int + 400 * random())::int as ms) as mean);
    insert into tailcar_type_throughput
    select type, date_trunc('minute', now()) - n * interval '1 minute', jobs, (random() < 0.1)::int, jobs, jobs * wait, 4 * wait,
           jobs * run, 6 * run
      from (values ('send-receipt', 400, 180), ('deliver-webhook', 1100, 90), ('render-invoice', 30, 2400))
           as kind (type, rate, ms),
           generate_series(0, 10080, 5) as n,
           lateral (select (5 * rate * (1 + sin(n / 229.0) / 2 + random() / 4))::int as jobs, (200 + 300 * random())::int as wait,
                           (ms * (1 + random() / 4))::int as run) as each;
    insert into tailcar_job_type
    values ('close-month', 'invoices', 58, null, '2 s', '1 hour', '{"CRON_TZ=Europe/Berlin 0 3 1 * *"}', '', now() + '1 hour'),
           ('send-receipt', 'mail', 4, '2 days', '2 s', '5 min', '{}', '', now() + '1 hour');
    create temporary table scene as
    select encode(sha256((type || status || n)::bytea), 'hex') as job_id, type, noun, n, destination, status,
           now() - interval '1 min' as created_at, now() + n * step::interval as due_at
      from (values ('webhooks', 'deliver-webhook', 'order', 'PENDING', 31, '-50 ms'),
                   ('webhooks', 'deliver-webhook', 'order', 'CLAIMED', 10, '-200 ms'),
                   ('mail', 'send-welcome', 'user', 'SUCCEEDED', 5, '-1 s'),
                   ('mail', 'send-reminder', 'user', 'PENDING', 1240, '17 min'),
                   ('invoices', 'render-invoice', 'invoice', 'CLAIMED', 3, '-1 s'),
                   ('invoices', 'close-month', 'account', 'PENDING', 86, '1 hour'))
           as kind (destination, type, noun, status, count, step), generate_series(1, count) as n;
    insert into job (job_id, job_type, job_key, destination, payload, created_at)
    select job_id, type, noun || ':' || 4100 + n, destination, jsonb_build_object(noun || '_id', 4100 + n), created_at from scene;
    insert into outbox (job_id, job_type, destination, status, attempt_count, max_attempts, claimed_by, lease_until,
                        created_at, enqueued_at, next_attempt_at, send_at, sent_at)
    select job_id, type, destination, status, (status <> 'PENDING')::int, 8,
           case status when 'CLAIMED' then gen_random_uuid() end, case status when 'CLAIMED' then now() + '3 min' end,
           created_at, due_at, due_at, case when due_at > now() then due_at end, case when due_at <= now() then due_at end
      from scene;
    with ended as (delete from outbox where status = 'SUCCEEDED' returning (tailcar_success_of(outbox, null)).*)
    insert into job_success table ended;
    drop table scene"""

MORE_DESTINATIONS = """
    insert into lane (destination) select unnest('{accounts, exports, ledger, partner, push, search, uploads}'::text[])"""

WORKERS = """
    insert into tailcar_worker
    select gen_random_uuid(), host, 7, '0.1.3', version, destinations::jsonb, false, '30 s', count(job_id),
           (array_remove(array_agg(job_id), null))[:20], null, null, now() - age::interval,
           now() + case when has_stopped then interval '-3 hours' else '1 hour' end, has_stopped
      from (values ('shop-5c9f7', 'v41', '{"mail": 20, "invoices": 4}', '3 hours', false),
                   ('hooks-2', 'v41', '{"webhooks": 10}', '3 hours', false),
                   ('shop-81d0a', 'v40', '{"mail": 20, "invoices": 4}', '2 days', true))
           as worker (host, version, destinations, age, has_stopped)
      left join outbox on status = 'CLAIMED' and destinations::jsonb ? destination and not has_stopped
     group by host, version, destinations, age, has_stopped"""
"""After `BUSY`. Those that run stay alive for an hour."""

KILLED = """
    update tailcar_worker set seen_at = now() - interval '2 min' where host = 'hooks-2';
    update outbox set enqueued_at = enqueued_at - interval '2 min', lease_until = lease_until - interval '270 s'
     where destination = 'webhooks';
    update tailcar_throughput set succeeded = succeeded - 'webhooks' where minute > now() - interval '3 min';
    update lane set relayed_at = null"""
"""After `WORKERS`: the only worker of the webhooks was killed two minutes ago."""

OUTAGE = """
    update tailcar_throughput
       set succeeded = succeeded || '{"mail": 14}', failed = failed || jsonb_build_object('mail', succeeded -> 'mail')
     where minute > now() - interval '18 minutes';
    insert into job (job_id, job_type, job_key, destination, payload, created_at)
    select encode(sha256(('outage' || n)::bytea), 'hex'), 'send-receipt', 'order:' || 7000 + n, 'mail',
           jsonb_build_object('order_id', 7000 + n), now() - interval '18 min'
      from generate_series(1, 1862) as n;
    insert into outbox (job_id, job_type, destination, status, attempt_count, max_attempts, last_error,
                        created_at, enqueued_at, next_attempt_at, sent_at)
    select encode(sha256(('outage' || n)::bytea), 'hex'), 'send-receipt', 'mail', 'RETRY',
           case when n <= 25 then 4 else 1 + n % 3 end, 4, 'POST https://mail.example.com/v3/send: 503 Service Unavailable',
           now() - interval '18 min', now() - interval '18 min', now() + n * interval '1 s', now() - interval '18 min'
      from generate_series(1, 1862) as n;
    select tailcar_record_death(outbox, 'ATTEMPTS_EXHAUSTED', null) from outbox where attempt_count = 4;
    update job_death set finished_at = now() - interval '2 min' where dead_reason = 'ATTEMPTS_EXHAUSTED';
    insert into job_failure
    select job_id, 0, n, last_error, now() - (attempt_count - n) * interval '4 min'
      from jobs, generate_series(1, attempt_count) as n
     where last_error is not null"""
"""After `BUSY`: the mail provider has been down for 18 minutes."""
