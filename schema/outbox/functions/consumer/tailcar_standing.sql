-- Returns what has become of a claim: 'held' if it still holds its job, 'done' if it has completed it or its latest step, and
-- otherwise 'lost'.
CREATE OR REPLACE FUNCTION tailcar_standing(id text, holder uuid)
 RETURNS text
 LANGUAGE plpgsql
 STABLE
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    return case when exists (select from outbox where job_id = id collate "C" and claimed_by = holder) then 'held'
                when exists (select from job_success
                              where created_at = (select created_at from job where job_id = id collate "C")
                                and job_id = id collate "C" and claimed_by = holder) then 'done'
                when exists (select from job_step where job_id = id collate "C" and claimed_by = holder) then 'done'
                else 'lost'
           end;
end
$function$;
