-- Finds the outbox and its owner, and gives that role any of Tailcar's objects that another one has. The functions that run as
-- their owner could not use the tables or each other otherwise.
declare
    -- From PostgreSQL 16 on, a member may inherit a role's permissions and yet not be allowed to take the role.
    may_set constant text := case when current_setting('server_version_num')::integer >= 160000 then 'set' else 'member' end;
    repairs text[];
begin
    select pronamespace, relowner into strict former_schema, outbox_owner
      from (select) as always
      left join pg_proc on proname = 'tailcar_insert_jobs'
      left join pg_class on relnamespace = pronamespace and relname = 'job';
    outbox_tables := array(select oid from pg_class
                            where relnamespace = former_schema and relname = any(former_tables)
                               or relnamespace = to_regnamespace('tailcar_outbox') and relname = any(former_tables || later_tables));
    outbox_owner := coalesce(
        outbox_owner,
        (select nspowner from pg_namespace
          where nspname = 'tailcar_outbox' and pg_has_role(nspowner, 'usage') and pg_has_role(nspowner, may_set)),
        quote_ident(current_user)::regrole);
    acts_as_owner := pg_has_role(outbox_owner, 'usage') and pg_has_role(outbox_owner, may_set);

    repairs := array(
        select format('alter %s %s owner to %s;', type, identity, outbox_owner)
          from (select tableoid, oid, nspowner from pg_namespace
                 where nspname = 'tailcar_outbox' and not has_schema_privilege(outbox_owner, oid, 'create')
                union all
                select tableoid, oid, relowner from pg_class where oid = any(outbox_tables)
                union all
                -- Citus copies the fence's function from another node. Outside tailcar_outbox, the prefix may be a service's.
                select tableoid, oid, proowner from pg_proc
                 where pronamespace = to_regnamespace('tailcar_outbox')
                       and starts_with(proname, 'tailcar_') and proname <> 'tailcar_force_two_phase'
                    or pronamespace = former_schema
                       and proname in (select split_part(jsonb_array_elements_text(manifest -> 'signatures'), '(', 1))
               ) as object (catalog, oid, owner)
         cross join pg_identify_object(catalog, oid, 0)
         where owner <> outbox_owner and acts_as_owner and former_schema is not null
         order by type <> 'schema', identity);
    foreach renewal in array repairs loop
        execute renewal;
    end loop;
exception
    when too_many_rows then
        raise 'found outboxes in several schemas: each one needs its own database';
    when insufficient_privilege then
        raise insufficient_privilege using message = format(
            'the outbox belongs to %s, but some of its objects have another owner. Migrate as a member of both roles, or have '
            'one run: %s', outbox_owner, array_to_string(repairs, ' '));
end;
