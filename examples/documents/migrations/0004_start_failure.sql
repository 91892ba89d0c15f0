-- A document whose job has died is FAILED, until a redrive starts its workflow.

alter table document add column start_failure text;
comment on column document.start_failure is 'The dead reason of the job that should have started its workflow.';

alter table document
    drop column state,
    add column state text not null generated always as (case when outcome is not null then outcome
                                                             when run is not null then 'STARTED'
                                                             when start_failure is not null then 'FAILED'
                                                             else 'PENDING'
                                                        end) stored;
