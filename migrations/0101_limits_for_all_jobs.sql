-- The limit `latest` names the types that it replaces. It was meant for the destination's only type, failure jobs aside. If there
-- are several, it replaces nothing until a pipeline names them.
alter table tailcar_limit add column replaces text[] collate "C";
update tailcar_limit
   set replaces = (select case when count(*) = 1 then array_agg(job_type) else '{}' end
                     from tailcar_job_type as known
                    where known.destination = tailcar_limit.destination
                      and not exists (select from tailcar_job_type where failure_job_type = known.job_type))
 where quiet is not null;

-- Jobs without a group now form one. Those that have died already must not block it.
delete from tailcar_turn where group_name = '' and state in ('dead', 'left');
update tailcar_turn
   set group_name = '(no group)', changed_by = default
 where group_name = '' and job_id in (select job_id from job where death is null);

-- Applying each limit again parks the waiting jobs without a group.
update tailcar_limit set applied_until = '-infinity', applied_id = '' where is_limited;
