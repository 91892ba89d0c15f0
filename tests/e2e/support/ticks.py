"""What the tests of deployed schedules ask."""

# The distinct seconds between consecutive jobs of one schedule. A tick with two jobs adds a zero, and one without any a longer gap.
TICK_GAPS = """
select distinct extract(epoch from gap)::integer
  from (select tick - lag(tick) over (partition by substring(job_key from '#.*') order by tick) as gap
          from tailcar_outbox.job, cast(substring(job_key from '^cron:([^#]*)') as timestamptz) as tick) as ticks
 where gap is not null
"""
