-- Deletes the events that deleted jobs left behind, and fills in workflow_generation.

delete from outbox_event as event
 where event_type <> 'tailcar-event'
   and not exists (select from job where job.job_id = event.job_id);

-- In the first release each generation had a workflow of its own. The last failed attempt tells which may have been started.
update job
   set workflow_generation = coalesce(
           (select case when failure.error like '%was started before, with other input%' then job.redrive_generation
                        else failure.redrive_generation
                   end
              from job_failure as failure
             where failure.job_id = job.job_id and failure.redrive_generation < job.redrive_generation
             order by failure.redrive_generation desc, failure.attempt desc
             limit 1),
           redrive_generation - 1)
 where redrive_generation > 0
   and workflow_generation = 0
   and (finished_at is null or dead_reason is not null);
