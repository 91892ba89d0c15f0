-- A job can start a workflow in another service, such as Step Functions or Temporal. That service recognises a repeated start by
-- the workflow's id, which ends in the job's workflow_generation. This trigger sets that number when the job is redriven.
--
-- Normally the job keeps the id that it last used, so that the workflow does not start twice. It gets a new id only if it has
-- certainly started no workflow: either the id belongs to a workflow with different input (WORKFLOW_CONFLICT), or the service
-- refused the job's only try (WORKFLOW_REFUSED). This is a trigger so that operators need no permission to write the number.
CREATE OR REPLACE FUNCTION tailcar_carry_workflow()
 RETURNS trigger
 LANGUAGE plpgsql
AS $function$
declare
    claims constant integer := old.attempt_count + old.blocked_count + old.deferred_count;
begin
    new.workflow_generation := case
        when old.dead_reason = 'WORKFLOW_CONFLICT' then new.redrive_generation
        -- After a refused start, the job gets a new workflow id only if that was its only try with the old id. Otherwise an
        -- earlier try may have started the workflow, and a new id would start it twice.
        when old.dead_reason = 'WORKFLOW_REFUSED' and claims = 1 and old.workflow_generation = old.redrive_generation
        then new.redrive_generation
        else old.workflow_generation
    end;
    return new;
end
$function$;
