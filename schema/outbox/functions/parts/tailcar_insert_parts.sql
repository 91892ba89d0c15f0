-- Enqueues jobs as tailcar_insert_jobs does, and also reads their fields `parts`, dead_parts, `size` and ignore_conflict. With a
-- `parent`, the jobs become its parts. The caller must have validated the other fields.
--
-- A part that conflicts raises an error unless it has ignore_conflict, since its parent would run without it. Beside the differences of
-- tailcar_difference there are PARENT, if the key's job is no part of this parent, and PARTS, if that job was first
-- enqueued with other parts, or is no parent.
CREATE OR REPLACE FUNCTION tailcar_insert_parts(parent text, jobs json)
 RETURNS TABLE(job_id text, outcome text, difference text)
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
#variable_conflict use_column
declare
    depth_max constant integer := 10;
    above     job_parent;
    asked     record;
    created   bigint := 0;
    sizes     bigint := 0;
begin
    if parent is not null then
        if tailcar_is_own_parent(parent) then
            -- tailcar_cancel_open_parts takes this lock. The rollback gives it up again, so a cancellation never waits for a handler.
            begin
                if not pg_try_advisory_xact_lock_shared(hashtext('tailcar_cancel_open_parts'), hashtext(parent)) then
                    raise lock_not_available using message = 'no part can be added now, since the parts are being cancelled';
                end if;
                raise sqlstate 'TC000';
            exception when sqlstate 'TC000' then
            end;
        elsif not tailcar_hold_parent(parent) then
            perform tailcar_reject_job(format('no part can be added to job %s: %s', left(parent, 64), case
                when tailcar_job_state(parent) is null then 'there is no such job'
                when not exists (select from job_parent where job_id = parent collate "C") then 'it was not enqueued with parts'
                when (select released_at from job_parent where job_id = parent collate "C") is null then 'it was cancelled'
                else 'its parts had all ended, so it was released. Add parts from a part''s handler, or in the transaction that enqueues it'
            end));
        end if;
        select * into above from job_parent where job_id = parent collate "C";
    end if;

    for asked in
        select inserted.*, fields.*
          from rows from (tailcar_insert_jobs(jobs, parent), json_array_elements(jobs)) as inserted (id, outcome, difference, job)
         cross join json_to_record(job) as fields (job_type text, key text, parts json, dead_parts text, size bigint, ignore_conflict boolean)
    loop
        perform tailcar_reject_job(case
            when asked.size is not null and parent is null then 'only a part has a size'
            when asked.size not between 0 and 1000000000000 then 'size must be a whole number from 0 to 1000000000000'
            when asked.dead_parts not in ('hold', 'count') then 'dead_parts must be ''hold'' or ''count'''
            when asked.dead_parts = 'count' and asked.parts is null then 'dead_parts applies only to a job with parts'
        end);

        if asked.outcome = 'KNOWN' then
            -- A part that a copy has replaced stays known, but not to a later parent with the same key.
            select case when parent is not null and parent_id is distinct from parent collate "C"
                             and (former_parent_id = parent collate "C"
                                  and created_at >= (select created_at from job where job_id = parent collate "C")) is not true
                            then 'PARENT'
                        when asked.parts is not null
                             and not exists (select from job_parent
                                              where job_id = job.job_id
                                                and (parts_digest is null or parts_digest = tailcar_parts_digest(asked.parts)))
                            then 'PARTS'
                   end
              into asked.difference
              from job
             where job_id = asked.id collate "C";
        elsif asked.outcome = 'CREATED' then
            created := created + 1;
            sizes := sizes + coalesce(asked.size, 1);
        end if;
        if asked.difference is not null and parent is not null and asked.ignore_conflict is not true then
            perform tailcar_enqueue_conflict(
                format('the part %s with the key %s', to_json(asked.job_type), to_json(left(coalesce(asked.key, asked.id), 200))),
                asked.difference, asked.id);
        end if;

        if asked.outcome = 'CREATED' and asked.parts is not null then
            if above.depth >= depth_max then
                perform tailcar_reject_job(format('parts are nested more than %s levels deep', depth_max));
            end if;
            insert into job_parent (job_id, destination, depth, counts_dead, parent_id, parts_digest)
            select job_id, destination, coalesce(above.depth, 0) + 1, coalesce(asked.dead_parts = 'count', above.counts_dead, false), parent,
                   case when job_key is not null then tailcar_parts_digest(asked.parts) end
              from job
             where job_id = asked.id collate "C";
            perform tailcar_start_waiting(asked.id);
            perform from tailcar_insert_parts(asked.id, asked.parts);
        end if;
        job_id := asked.id;
        outcome := case when asked.difference is null then asked.outcome else 'CONFLICT' end;
        difference := asked.difference;
        return next;
    end loop;

    -- A nested parent may only have inherited counts_dead, which is no mistake of its writer.
    if above.counts_dead and (select counts_dead from job_parent where job_id = above.parent_id) is not true and exists (
        select
          from json_to_recordset(jobs) as part (job_type text, destination text)
          join tailcar_limit as rule
            on rule.in_order and rule.destination = coalesce(part.destination, tailcar_destination_of(part.job_type)) collate "C")
    then
        perform tailcar_reject_job('dead parts cannot be counted if the parts run in order, since a dead one blocks those behind it');
    elsif parent is not null then
        perform tailcar_note_parts(parent, parts => created, size => sizes);
    end if;
end
$function$;
