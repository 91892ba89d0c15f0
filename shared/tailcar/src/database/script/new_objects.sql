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
        or former.pronamespace = 'tailcar_outbox'::regnamespace and former.proname = 'tailcar_wait_in_outbox'
           and created.proname in ('tailcar_park_if_barred', 'tailcar_may_bar', 'tailcar_lapse', 'tailcar_wait_for_release')
     cross join aclexplode(former.proacl)
     where grantee not in (0, former.proowner)
loop
    execute renewal;
end loop;
