-- gauges::survey
--
-- $1 the destinations, $2 the most jobs to read in one, $3 the same if no reconciler has surveyed it lately.
select name as "destination!", job_type as "job_type!", phase as "phase!", ending, jobs as "jobs!", old_jobs as "old_jobs!",
       due_since as "due_since!", oldest_id as "oldest_id!", affects_others is true as "affects_others!",
       is_counted as "is_counted!", is_partial as "is_partial!"
  from unnest($1::text[]) as name
  left join lateral (select survey
                       from tailcar_outbox.tailcar_backlog
                      where destination = name and measured_at > now() - interval '3 minutes'
                      order by measured_at desc
                      limit 1) as measured on true
 cross join lateral (select case when survey is null then $3::bigint else $2::bigint end) as bound (most)
 cross join lateral (
    with front as materialized (
        select *, sum(jobs) over () >= most as is_partial from tailcar_outbox.tailcar_survey(name, most)
    )
    select *, survey is null or not is_partial as is_counted from front
    union all
    select *, false, true
      from jsonb_to_recordset(survey) as stored (job_type text, phase text, ending text, jobs bigint, old_jobs bigint,
                                                 due_since timestamptz, oldest_id text, affects_others boolean)
     where exists (select from front where is_partial)) as class
 order by 1, 2, due_since, oldest_id
