-- Does the work of tailcar_revive for many jobs, in their order. The arrays have an element for each. The caller must also hold the
-- parents of those that are parts.
CREATE OR REPLACE FUNCTION tailcar_revive_jobs(job_ids text[], due_ats timestamp with time zone[], send_froms timestamp with time zone[])
 RETURNS void
 LANGUAGE plpgsql
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET jit TO 'off'
AS $function$
declare
    parents  text[];
    sleeping text[];
    events   text[];
    event    text collate "C";
begin
    with dead as (
        delete from job_death
         using unnest(job_ids, due_ats, send_froms) with ordinality as asked (id, due_at, send_from, place)
         where job_id = any(array[id collate "C"])
        returning job_death.*, due_at, send_from, place
    ), remembered as (
        update job set has_started = true where job_id = any(array(select job_id from dead where attempt_count + blocked_count + deferred_count > 0))
    ), revived as (
        insert into outbox
        select new.*
          from (select *, clock_timestamp() as moment, nextval('tailcar_order_seq') as new_sequence from dead order by place) as dead
         cross join lateral (select * from job where job_id = dead.job_id offset 0) as request
          left join lateral (select step, sleeps_in from job_step where job_id = dead.job_id offset 0) as last on true
          left join lateral (select true as is_parent from job_parent where job_id = dead.job_id offset 0) as parent on true
         cross join tailcar_outbox_row(
                   row(request.*)::job, moment, new_sequence, due_at, max_attempts, max_age, null, null, awaits_max_attempts, awaits_max_age,
                   redrive_generation + 1,
                   -- A service such as Temporal recognises a repeated start by the workflow's id, which ends in this number. So the job
                   -- gets a new one only if it has certainly started no workflow: the id belongs to a workflow with other input, or the
                   -- service has refused the job's only try with it.
                   case when dead_reason = 'WORKFLOW_CONFLICT'
                             or dead_reason = 'WORKFLOW_REFUSED' and attempt_count + blocked_count + deferred_count = 1
                                and workflow_generation = redrive_generation
                        then redrive_generation + 1
                        else workflow_generation
                   end,
                   send_round + 1, send_from, turn_group, case when last_ending = 'process' then last_ending end,
                   is_parent => parent.is_parent is true, step => coalesce(last.step, 0), is_sleeping => last.sleeps_in is not null) as new
         order by place
        returning job_id, job_type, is_parent, status
    )
    select array(select job_id from revived where is_parent), array(select job_id from revived where job_type = 'tailcar-event'),
           array(select job_id from revived where status = 'SLEEPING')
      into parents, events, sleeping;
    perform tailcar_note_signals(sleeping) where sleeping <> '{}';
    if parents <> '{}' then
        perform tailcar_restore_parts(job_id) from job_parent where job_id = any(parents) and released_at is null;
    end if;

    foreach event in array events loop
        update integration_event
           set (status, send_round, attempt_count, dead_reason, last_error) = ('NEW', send_round + 1, 0, null, null),
               -- tailcar_raise_floor relies on this not being in the past.
               next_attempt_at = greatest(send_froms[array_position(job_ids, event)], clock_timestamp())
         where event_id = event and (status = 'DEAD') is true;
        if not found then
            perform tailcar_record_death(outbox, 'UNSENDABLE', 'EMPTY_BODY: the event has been deleted') from outbox where job_id = event;
        end if;
    end loop;
end
$function$;
