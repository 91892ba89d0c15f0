-- Written by `make prepare`. To change it, add a migration.

-- Brings the next jobs under a limit that has changed: those that have not started lose their turn, and their groups
-- get a look.
CREATE FUNCTION tailcar_apply_limit(rule tailcar_limit, moment timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    most constant integer := 1000;
    page record;
begin
    with asked as (
        select job_id, enqueued_at, group_name, ready_at
          from (select job_id, enqueued_at, group_name, ready_at
                  from job
                 where finished_at is null
                   and destination = rule.destination
                   and enqueued_at <= moment
                   and (enqueued_at, job_id) > (rule.applied_until, rule.applied_id)
                 order by enqueued_at
                 fetch first (select most) rows with ties) as oldest
         order by enqueued_at, job_id
         limit most
    ), noted as (
        insert into tailcar_group_note (destination, group_name)
        select distinct rule.destination, group_name from asked where ready_at is not null
    )
    select count(*) as jobs, max(enqueued_at) as last_time,
        (array_agg(job_id order by enqueued_at desc, job_id desc))[1] as last_id,
           array_agg(job_id) filter (where rule.rate is not null or rule.is_limited and group_name is not null) as limited
      into page
      from asked;
    perform tailcar_park_jobs(page.limited);

    -- These were rounded up by a longer period.
    delete from tailcar_admission
     where rule.applied_until = '-infinity'
       and destination = rule.destination
       and admitted_at > moment + case group_name when '' then rule.period else rule.group_period end / 50;
    update tailcar_limit
       set applied_until = case when page.jobs = most then page.last_time else 'infinity' end,
           applied_id    = coalesce(page.last_id, '')
     where destination = rule.destination and digest = rule.digest;
end
$function$;
