-- Returns how many parts a job has and how they have ended, as handlers and tailcar_job_status show it. It is null if the job is
-- no parent.
CREATE OR REPLACE FUNCTION tailcar_parts_of(id text)
 RETURNS jsonb
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return (select jsonb_build_object('total', parts, 'succeeded', succeeded, 'dead', dead, 'cancelled', cancelled)
              from tailcar_part_counts(id)
             where job_id is not null);
end
$function$;
