-- Sets the permissions of the objects that this run has created. The roles get theirs later.
--
-- Default privileges are meant for the service's own objects. On some hosts they would open ours to anonymous users.
for renewal in execute format($$
    select distinct format('revoke all on %%s %%s from %%s', kind, name, coalesce(nullif(grantee, 0)::regrole::text, 'public'))
      from (%s) as object, aclexplode(acl)
     where oid <> all($1)
       and grantee <> grantor
       and grantee in (select (aclexplode(defaclacl)).grantee from pg_default_acl where (defaclobjtype = 'f') = (kind = 'routine'))
       and (kind, grantee) <> ('routine', 0)$$, objects) using existing
loop
    execute renewal;
end loop;
-- It lets a caller look names up, and so be told which grant it lacks. It gives access to no row.
if is_new then
    grant usage on schema tailcar_outbox to public;
end if;
for renewal in
    with created as (
        select oid::regprocedure as name, proname, prosecdef
          from pg_proc where pronamespace = 'tailcar_outbox'::regnamespace and oid <> all(existing)
    )
    -- Default privileges can also withhold this. It is safe for a function that has only its caller's permissions.
    select format('grant execute on function %s to public', name)
      from created
     where not prosecdef and not has_function_privilege('public', name, 'execute')
    union all
    -- Whoever could call a function can call the one that takes over its work.
    select format('grant execute on function %s to %s', name, grantee::regrole)
      from created
      join pg_proc as former
        on former.oid = any(retired) and former.proname = created.proname || '_retired'
     cross join aclexplode(former.proacl)
     where grantee not in (0, former.proowner)
loop
    execute renewal;
end loop;
-- Up to 0.1.6, Tailcar's roles, including those that all databases shared, wrote these tables themselves. They now call functions
-- for most of that, and get back later what they still need.
for renewal in
    select format('revoke all on job, integration_event, job_failure, lane from %I', rolname)
      from pg_roles
     where 'outbox'::regclass <> all(existing)
       and rolname in (select unnest(array[tailcar_role(component), 'tailcar_' || component]) from unnest(components) as component)
loop
    execute renewal;
end loop;
-- Up to 0.1.6, all of a job was in the table job, and a user could be given permissions on that in place of Tailcar's roles.
for renewal in
    with granted as (
        select distinct grantee::regrole, privilege_type, is_whole
          from (select relacl, true from pg_class where oid = 'job'::regclass
                union all
                select attacl, false from pg_attribute where attrelid = 'job'::regclass and not attisdropped) as lists (acl, is_whole)
         cross join aclexplode(acl)
         where 'outbox'::regclass <> all(existing) and grantee not in (0, outbox_owner)
    )
    select format('grant %s on outbox, job_success, job_death, job_artifact, job_step, job_waiting, job_parent, job_part_note, jobs, '
                  'job_signal, tailcar_bookmark, tailcar_job_detail, tailcar_messages to %s', privilege_type, grantee)
      from granted
     where is_whole and privilege_type in ('SELECT', 'UPDATE', 'DELETE')
    union all
    select format('grant execute on function %s to %s', oid::regprocedure, grantee)
      from granted
      join pg_proc on pronamespace = 'tailcar_outbox'::regnamespace and proname = any(case privilege_type
               when 'INSERT' then '{tailcar_write_job_as_owner, tailcar_insert_jobs_as_owner}'
               when 'UPDATE' then '{tailcar_claim_job, tailcar_claim_new_jobs, tailcar_exchange, tailcar_complete, tailcar_complete_or_fail,
                                    tailcar_complete_unlocked, tailcar_end_attempt, tailcar_end_claims, tailcar_park_if_barred,
                                    tailcar_store_messages, tailcar_due_messages, tailcar_mark_published, tailcar_postpone,
                                    tailcar_revive}'
               when 'DELETE' then '{tailcar_remove_jobs}'::name[]
           end)
     -- Permission to update one column, such as last_error, must not become permission to claim and complete jobs.
     where is_whole or privilege_type = 'INSERT'
loop
    execute renewal;
end loop;
-- A user who was given permissions in place of Tailcar's roles gets each new function that belongs with one that it may call, and those
-- that fire stored schedules if it may advance declared ones.
for renewal in
    with granted (grantee, functions) as (
        select (aclexplode(proacl)).grantee, functions::name[]
          from (values ('tailcar_insert_jobs_as_owner', '{tailcar_set_schedule, tailcar_remove_schedule, tailcar_get_schedule,
                                                          tailcar_insert_parts, tailcar_enqueue_parent, tailcar_add_parts}'),
                       ('tailcar_job_state', '{tailcar_job_status, tailcar_list_parts}'),
                       ('tailcar_cancel_job', '{tailcar_cancel_parts, tailcar_signal}'),
                       ('tailcar_finish', '{tailcar_continue, tailcar_finish_with}'),
                       ('tailcar_complete_or_fail', '{tailcar_complete_with}'),
                       ('tailcar_revive', '{tailcar_lock_parents, tailcar_move_jobs}')) as related (name, functions)
          join pg_proc on pronamespace = 'tailcar_outbox'::regnamespace and proname = name and prosecdef
        union
        select grantee, '{tailcar_due_schedules, tailcar_advance_schedules, tailcar_fail_schedules}'
          from pg_class, aclexplode(relacl)
         where oid = 'tailcar_schedule'::regclass and privilege_type = 'UPDATE'
    )
    select format('grant execute on function %s to %s', oid::regprocedure, grantee::regrole)
      from granted
      join pg_proc on pronamespace = 'tailcar_outbox'::regnamespace and proname = any(functions) and prosecdef
                  and oid <> all(existing)
     where grantee not in (0, outbox_owner)
       and pg_get_userbyid(grantee) not in (select unnest(array[tailcar_role(component), 'tailcar_' || component])
                                              from unnest(components) as component)
loop
    execute renewal;
end loop;
-- Since 0.3, reading the notes of parents takes two more tables, and signals go with checkpoints.
for renewal in
    select distinct format('grant select on %s to %s', added, grantee::regrole)
      from (values ('job_part_note'::regclass, 'job_waiting, tailcar_bookmark'), ('job_step', 'job_signal')) as related (known, added)
      join pg_class on oid = known
     cross join aclexplode(relacl)
     where 'job_signal'::regclass <> all(existing) and privilege_type = 'SELECT' and grantee not in (0, outbox_owner)
       and pg_get_userbyid(grantee) not in (select tailcar_role(component) from unnest(components) as component)
loop
    execute renewal;
end loop;
