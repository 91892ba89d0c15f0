-- A redriven job keeps the id of a workflow that it may have started.

alter table job
    add column workflow_generation integer not null default 0,
    add column keeps_workflow      boolean not null default false;
comment on column job.workflow_generation is
    'The number at the end of the id of the job''s workflow, if it starts one: the last redrive generation whose start may have succeeded.';
comment on column job.keeps_workflow is
    'Set by the first claim after a redrive. Consumers older than this column do not set it, and name the workflow after redrive_generation; after one of them, so do all.';

create function tailcar_carry_workflow() returns trigger
    language plpgsql
as $$
declare
    claims constant integer := old.attempt_count + old.blocked_count + old.deferred_count;
    used   constant integer := case when old.keeps_workflow or claims = 0 then old.workflow_generation
                                    else old.redrive_generation
                               end;
begin
    new.keeps_workflow := false;
    new.workflow_generation := case
        when old.dead_reason = 'WORKFLOW_CONFLICT' then new.redrive_generation
        -- A refusal says nothing about earlier starts with the same id, so there must have been none.
        when old.dead_reason = 'WORKFLOW_REFUSED' and claims = 1 and used = old.redrive_generation then new.redrive_generation
        else used
    end;
    return new;
end
$$;
comment on function tailcar_carry_workflow() is
    'Decides which workflow a redriven job starts. A trigger, so that it also holds for redrives by an older release.';
create trigger job_redriven before update of redrive_generation on job
    for each row
    when (new.redrive_generation > old.redrive_generation)
    execute function tailcar_carry_workflow();

grant update (keeps_workflow) on job to tailcar_consumer;
