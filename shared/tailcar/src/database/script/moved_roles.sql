-- An outbox that was just moved had roles that all databases of the server share, such as tailcar_relay. Their members become
-- members of this database's roles, which in turn get what the former ones were granted here, as on the service's own tables.
declare
    component text;
    former    regrole;
    present   text;
    advice    text;
begin
    foreach component in array components loop
        former := to_regrole('tailcar_' || component);
        present := tailcar_role(component);
        continue when former is null;
        if exists (select from pg_roles where rolcanlogin and not rolsuper and pg_has_role(oid, former, 'usage')) then
            begin
                if not pg_has_role(former, present, 'member') then
                    execute format('grant %I to %s', present, former);
                end if;
            exception when insufficient_privilege or undefined_object then
                advice := concat_ws(' ', advice, case when to_regrole(present) is null then format('create role %I;', present) end,
                                    format('grant %I to %s;', present, former));
            end;
        end if;
        for renewal in
            select format('grant %s %s on %s %s to %I', privilege_type, columns, kind, name, present)
              from (select case relkind when 'S' then 'sequence' else 'table' end, oid::regclass::text, '', relowner, relacl
                      from pg_class
                    union all
                    select 'table', oid::regclass::text, format('(%I)', attname), relowner, attacl
                      from pg_class join pg_attribute on attrelid = oid and not attisdropped
                    union all
                    select 'routine', oid::regprocedure::text, '', proowner, proacl from pg_proc
                    union all
                    select 'schema', oid::regnamespace::text, '', nspowner, nspacl from pg_namespace
                    union all
                    select 'database', quote_ident(datname), '', datdba, datacl from pg_database where datname = current_database()
                   ) as object (kind, name, columns, owner, acl)
             cross join aclexplode(acl)
             where grantee = former and pg_has_role(owner, 'usage') and to_regrole(present) is not null
        loop
            execute renewal;
        end loop;
    end loop;
    if advice is not null then
        raise insufficient_privilege using message = format(
            'the outbox now needs roles of its own, which this user may not set up. Have a superuser run this, and migrate '
            'again: %s', advice);
    end if;
end;
