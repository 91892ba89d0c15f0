-- Returns how many parts a job has and how they have ended, as handlers and tailcar_job_status show it. It is null if the job is
-- no parent.
CREATE OR REPLACE FUNCTION tailcar_parts_of(id text)
 RETURNS jsonb
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    counts constant job_parent := tailcar_part_counts(id);
begin
    return case when counts.job_id is not null
                then jsonb_build_object('total', counts.parts, 'succeeded', counts.succeeded, 'dead', counts.dead, 'cancelled', counts.cancelled)
           end;
end
$function$;
