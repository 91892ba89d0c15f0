-- Returns the checkpoint of a job's last step.
CREATE OR REPLACE FUNCTION tailcar_checkpoint_of(id text)
 RETURNS jsonb
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return (select checkpoint from job_step where job_id = id collate "C");
end
$function$;
