-- Returns the attempts and the max_age that a job has to get from its type before it is claimed, or no row if it has them already.
--
-- The type supplies what the writer has left out, if it was not declared when the job was written. And a type with a single attempt
-- overrides the writer, since its handler must not start twice.
CREATE OR REPLACE FUNCTION tailcar_limits_from_type(
    name text,
    attempts_used integer,
    attempts integer,
    age interval,
    awaits_max_attempts boolean,
    awaits_max_age boolean
)
 RETURNS TABLE(max_attempts integer, max_age interval)
 LANGUAGE sql
 STABLE
AS $function$
    select *
      from (select case when awaits_max_attempts or max_attempts = 1 then greatest(max_attempts, attempts_used) else attempts end,
                   coalesce(age, case when awaits_max_age then max_age end)
              from tailcar_job_type
             where job_type = name collate "C") as wanted (new_attempts, new_age)
     where (new_attempts, new_age) is distinct from (attempts, age)
$function$;
