-- Deletes jobs in two steps. A call with job_ids only records a preview. A call with that preview's action_id in `preview` deletes
-- those of its jobs that have not changed since, and a trigger deletes their other rows. `facts` names the ordered
-- groups that the deletion unblocks. An id may also be that of an integration event, which counts as finished once it is sent.
--
-- A failure job has the payload of the job that died, so a preview adds those of each finished job, and their copies.
CREATE OR REPLACE FUNCTION tailcar_delete_jobs(
    job_ids text[],
    preview bigint,
    who text,
    why text,
    OUT action_id bigint,
    OUT result jsonb,
    OUT facts jsonb
)
 RETURNS record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET lock_timeout TO '5s'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_variable
declare
    versions jsonb;
    doomed   text[];
begin
    if preview is not null then
        select selection -> 'versions' into versions
          from operator_action as earlier
         where earlier.action_id = preview and action = 'DELETE' and dry_run;
        if not found then
            raise invalid_parameter_value using message = format('%s is no preview of this action', preview);
        end if;
        job_ids := array(select jsonb_object_keys(versions));
        perform from job where job_id = any(job_ids collate "C") order by job_id for update;
    else
        job_ids := job_ids || array(
            select failure.job_id
              from unnest(job_ids collate "C") as asked (id)
              join job as failure on failure.job_key >= 'failure:' || id and failure.job_key < 'failure:' || id || ';'
             where failure.death ->> 'job_id' = id and not exists (select from outbox where job_id = id));
    end if;

    with judged as materialized (
        select id, version,
               case when job.job_id is null and event.event_id is null then 'missing'
                    when version <> versions -> id then 'changed'
                    when event.status = 'NEW' then 'not_sent'
                    when coalesce(finished_at, event.published_at) is null then 'not_finished'
                    else 'deleted'
               end as outcome
          from (select distinct unnest(job_ids) collate "C") as asked (id)
          left join lateral (select * from tailcar_job_detail where job_id = id limit 1) as job on true
          left join integration_event as event on event.event_id = any(array[id]) and event.job_id is null
         cross join tailcar_job_version(coalesce(job.created_at, event.created_at), job.redrive_generation) as version
    )
    select (select coalesce(jsonb_object_agg(outcome, ids), '{}')
              from (select outcome, jsonb_agg(id order by id) as ids from judged group by outcome) as grouped),
           coalesce(jsonb_object_agg(id, version), '{}'), array_agg(id)
      into result, versions, doomed
      from judged
     where outcome = 'deleted';

    -- Find the ordered groups in which this deletion removes every blocking turn. As in tailcar_look_at_groups, a turn blocks its
    -- group if it is retrying, pausing or dead, and comes before the first waiting one.
    select jsonb_build_object('unblocked', coalesce(jsonb_agg(jsonb_build_array(destination, group_name)
                                                              order by destination, group_name), '[]'))
      into facts
      from (select distinct destination, group_name
              from tailcar_turn
              join tailcar_limit using (destination)
             where job_id = any(doomed collate "C") and state = 'dead' and in_order and group_name <> '') as held
     where (select bool_and(job_id = any(doomed collate "C"))
              from tailcar_turn
             where destination = held.destination and state in ('retrying', 'pausing', 'dead') and group_name = held.group_name
               and (place > (select min(place)
                               from tailcar_turn
                              where destination = held.destination and state = 'waiting' and group_name = held.group_name))
                   is not true);

    if preview is not null then
        delete from job where job_id = any(doomed collate "C");
        delete from integration_event where event_id = any(doomed collate "C");
        delete from quarantined_message where message_id = any(doomed collate "C");
    end if;
    insert into operator_action as recorded (action, who, why, selection, dry_run, result)
    values ('DELETE', who, why,
            case when preview is null then jsonb_build_object('job_ids', job_ids, 'versions', versions)
                 else jsonb_build_object('preview', preview)
            end,
            preview is null, result)
    returning recorded.action_id into action_id;
end
$function$;
