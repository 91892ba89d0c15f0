"""During an outage the monitor and the reconciler run further statements, which their own roles must allow."""

from contextlib import closing

from tools.bench.days.day import Day, rust
from tools.stack import postgres, sql
from tools.stack.servers import DATABASE

OUTAGE = """
    set search_path = tailcar_outbox, public;
    insert into lane (destination, relayed_at) values ('work', now());
    insert into lane (destination, pause_count, paused_until, paused_by) values ('paused', 1, now() + '1 hour', 'ada');
    select tailcar_enqueue_job('call', destination => 'work') from generate_series(1, 30);
    select tailcar_enqueue_job('call', destination => 'paused', max_age => '1 min');
    select tailcar_enqueue_in_group('acme', 'call', destination => 'paused');
    select tailcar_fail(job_id, claimed_by, 'transient', 'no route', '1 hour')
      from tailcar_claim_new_jobs('work', array(select job_id from outbox where destination = 'work' limit 1), '1 min');
    update job_failure set failed_at = now() - interval '9 min';
    update outbox set enqueued_at = now() - interval '10 min';
    update outbox set sent_at = now(), send_at = null where destination = 'work';
    insert into tailcar_backlog (destination, measured_at, jobs) values ('work', now() - interval '1 min', 30)"""


def test_reconciler_expires_a_job_and_the_monitor_finds_a_broken_consumer_each_with_its_own_role(server):
    def url_of(component):
        [[role]] = sql.execute(server, f"select tailcar_outbox.tailcar_role('{component}')", DATABASE)
        sql.execute(server, f"create role {component} login password '{server['password']}' in role {role}")
        return f"postgres://{component}:{server['password']}@127.0.0.1:{server['port']}/{DATABASE}?sslmode=disable"

    with closing(Day(server)) as day:
        day.invoke(rust("migrator", DATABASE_URL=f"{postgres.url(server, DATABASE)}?sslmode=disable"))
        sql.execute(server, OUTAGE, DATABASE)

        day.invoke(rust("reconciler", DATABASE_URL=url_of("reconciler")))

        assert sql.execute(server, "select dead_reason from tailcar_outbox.jobs where status = 'DEAD'", DATABASE) == [["EXPIRED"]]
        assert day.is_failing(DATABASE_URL=url_of("monitor"))
