-- Stores the messages of another service's queue as jobs, in order, and returns the ids of the jobs that are new. `jobs` has each
-- job as a JSON object in the form that tailcar_insert_jobs takes, and `job_ids` has their ids in the same order.
--
-- A message that cannot be stored as a payload, for example because it has a NUL character, still gets a job. The caller passes
-- the message itself in the JSON array `copies`. This function saves it in quarantined_message under the id of its job, and makes
-- that job DEAD at once.
CREATE OR REPLACE FUNCTION tailcar_store_messages(job_ids text[], jobs text[], copies json)
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    -- Known jobs are left out, because an insert would wait for any open transaction that is deleting them.
    known   constant text[] := array(select job_id from job where job_id = any(job_ids collate "C"));
    created text[];
    kept    record;
begin
    created := array(select job_id
                       from tailcar_insert_jobs((select concat('[', string_agg(element, ',' order by place), ']')::json
                                                   from unnest(job_ids, jobs) with ordinality as asked (id, element, place)
                                                  where id <> all(known)))
                      where outcome = 'CREATED');
    if json_array_length(copies) = 0 then
        return created;
    end if;

    for kept in select *
                  from json_to_recordset(copies) as (job_id text, queue text, body text, attributes text, detail text)
                 where job_id = any(created)
    loop
        insert into quarantined_message (message_id, queue, body, attributes, reason, detail)
        values (kept.job_id, kept.queue, kept.body, kept.attributes::json, 'UNSTORABLE', kept.detail)
            on conflict do nothing;
        perform tailcar_record_death(outbox, 'UNSTORABLE', kept.detail) from outbox where job_id = kept.job_id collate "C";
    end loop;
    return created;
end
$function$;
