-- Applies a changed limit to the next 1,000 unfinished jobs of its destination, and records in tailcar_limit how far it has come.
-- Jobs that are admitted but have not started are parked again, and each group with parked jobs is evaluated anew.
CREATE OR REPLACE FUNCTION tailcar_apply_limit(rule tailcar_limit, moment timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
declare
    most constant integer := 1000;
    page record;
begin
    -- A call continues after the enqueued_at and job_id at which the previous call stopped. The index orders jobs only by
    -- enqueued_at, so `oldest` has to include every job with the same enqueued_at as its last one, and can exceed 1,000 jobs.
    --
    -- `asked` therefore picks at most 1,000 of those jobs to work on. It takes the jobs that the limit applies to and that are
    -- not parked, in order to park them. A job that is parked already only needs a note, which makes tailcar_admit evaluate its
    -- group. So one such job stands for all those with the same group and enqueued_at.
    with oldest as materialized (
        select job_id, enqueued_at, coalesce(turn_group, case when is_failure_job then '' else tailcar_no_group() end) as group_name,
               is_parked
          from outbox
         where destination = rule.destination
           and enqueued_at <= moment
           and (enqueued_at, job_id) > (rule.applied_until, rule.applied_id)
         order by enqueued_at
         fetch first (select most) rows with ties
    ), asked as (
        select * from oldest where not is_parked and (rule.rate is not null or rule.is_limited and group_name <> '')
         union all
        select min(job_id), enqueued_at, group_name, true from oldest where is_parked group by enqueued_at, group_name
         order by enqueued_at, job_id
         limit most
    ), noted as (
        insert into tailcar_group_note (destination, group_name)
        select distinct rule.destination, group_name from asked where is_parked
    )
    select (select count(*) from oldest) >= most as is_full, enqueued_at as last_time, job_id as last_id,
           array(select job_id from asked where not is_parked) as limited
      into page
      from (select * from asked union all select * from oldest where (select count(*) from asked) < most) as passed
     order by enqueued_at desc, job_id desc
     limit 1;
    perform tailcar_park_jobs(page.limited);

    -- A rate counts its admissions in tailcar_admission, under times that are rounded up to a fiftieth of its period.
    -- If the old period was longer, some of those times are further in the future than the new period allows, and would
    -- hold jobs back for too long. The first call after a change deletes those rows.
    delete from tailcar_admission
     where rule.applied_until = '-infinity'
       and destination = rule.destination
       and admitted_at > moment + case group_name when '' then rule.period else rule.group_period end / 50;
    update tailcar_limit
       set applied_until = case when page.is_full then page.last_time else 'infinity' end,
           applied_id    = coalesce(page.last_id, '')
     where destination = rule.destination and digest = rule.digest;
end
$function$;
