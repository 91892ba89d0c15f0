-- This trigger deletes the other rows of deleted jobs, all at once.
CREATE OR REPLACE FUNCTION tailcar_cascade()
 RETURNS trigger
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    job_ids text[];
    other   regclass;
begin
    if tg_op = 'TRUNCATE' then
        -- A table that the same statement has truncated cannot be truncated again, and has no pages.
        for other in select unnest('{outbox, job_success, job_death, job_failure, job_artifact, tailcar_turn}'::regclass[]) loop
            if pg_relation_size(other) > 0 then
                execute format('truncate %s', other);
            end if;
        end loop;
        delete from integration_event where job_id is not null;
        delete from tailcar_admission where admitted_at = '-infinity';
        return null;
    end if;
    job_ids := array(select job_id from deleted);
    -- The outbox comes first, since a job can succeed or die meanwhile.
    delete from outbox where job_id = any(job_ids);
    delete from job_success
     where ctid = any(array(select (select ctid from job_success where (created_at, job_id) = (deleted.created_at, deleted.job_id))
                              from deleted));
    delete from job_death where job_id = any(job_ids);
    delete from job_failure where job_id = any(job_ids);
    delete from job_artifact where job_id = any(array(select job_id from deleted where artifact_key is not null));
    delete from integration_event where event_id = any(array(select job_id from deleted where job_type = 'tailcar-event'));
    return null;
end
$function$;
