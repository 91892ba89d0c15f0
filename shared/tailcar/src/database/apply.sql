-- Applies the migrations that the record lacks, in the first schema of the search path.
do $apply$
declare
    home      constant name := (parse_ident(current_setting('search_path')))[1];
    -- Everything that the migrations could create, and that can be granted.
    objects   constant text := $$
        select oid, xmin, 'schema' as kind, oid::regnamespace::text as name, nspacl as acl
          from pg_namespace where nspname = 'tailcar_outbox'
        union all
        select oid, xmin, case relkind when 'S' then 'sequence' else 'table' end, oid::regclass::text, relacl
          from pg_class where relnamespace = to_regnamespace(current_setting('search_path'))
        union all
        select oid, xmin, 'routine', oid::regprocedure::text, proacl
          from pg_proc where pronamespace = to_regnamespace(current_setting('search_path'))$$;
    existing  oid[];
    is_new    constant boolean := to_regnamespace('tailcar_outbox') is null;
    elsewhere name;
    migration record;
    recorded  bytea;
    statement text;
begin
    select nspname into elsewhere
      from pg_proc join pg_namespace on pg_namespace.oid = pronamespace
     where proname = 'tailcar_insert_jobs' and nspname <> home;
    if found then
        raise exception 'this database has an outbox in the schema %: upgrade it with `tailcar migrate`', elsewhere;
    end if;
    execute format('select array(select oid from (%s) as object)', objects) into existing;

    if is_new and not has_database_privilege(current_database(), 'create') then
        raise insufficient_privilege using message = format(
            'permission denied to create the schema tailcar_outbox; migrate as the owner of the database, or have it run: '
            'create schema tailcar_outbox authorization %I;', current_user);
    elsif is_new then
        create schema tailcar_outbox;
    end if;
    if to_regclass('_sqlx_migrations') is null then
        create table _sqlx_migrations (
            version        bigint primary key,
            description    text        not null,
            installed_on   timestamptz not null default now(),
            success        boolean     not null,
            checksum       bytea       not null,
            execution_time bigint      not null
        );
    end if;
    if to_regproc('tailcar_insert_jobs') is not null and not exists (table _sqlx_migrations) then
        raise exception 'the outbox has an empty migration record, as after a dump without data: copy the rows of '
                        '%._sqlx_migrations too, or leave the outbox out of the dump', quote_ident(home);
    end if;

    for migration in
        select * from unnest(array[@MIGRATIONS@]::record[]) as (version integer, description text, checksum bytea, sql text)
    loop
        select checksum into recorded from _sqlx_migrations where version = migration.version;
        continue when recorded = migration.checksum;
        if found then
            raise exception 'migration % was previously applied but has been modified', migration.version;
        end if;
        execute migration.sql;
        insert into _sqlx_migrations values (migration.version, migration.description, now(), true, migration.checksum, 0);
    end loop;

    -- Default privileges are meant for the service's own objects. On some hosts they would open ours to anonymous users.
    for statement in execute format($$
        select distinct format('revoke all on %%s %%s from %%s', kind, name, coalesce(nullif(grantee, 0)::regrole::text, 'public'))
          from (%s) as object, aclexplode(acl)
         where oid <> all($1)
           and (current_schema() = 'tailcar_outbox' or xmin = pg_current_xact_id()::xid) -- not what others created meanwhile
           and grantee <> grantor
           and grantee in (select (aclexplode(defaclacl)).grantee from pg_default_acl
                            where (defaclobjtype = 'f') = (kind = 'routine'))
           and (kind, grantee) <> ('routine', 0)
           -- A migration passes this one on to whoever could enqueue before.
           and not (oid is not distinct from to_regproc('tailcar_write_job_as_owner')
                    and grantee in (select (aclexplode(proacl)).grantee from pg_proc as many
                                     where many.oid = to_regproc('tailcar_insert_jobs_as_owner') and many.oid = any($1)))$$, objects) using existing
    loop
        execute statement;
    end loop;
    -- It lets a caller look names up, and so be told which grant it lacks. It gives access to no row.
    if is_new then
        grant usage on schema tailcar_outbox to public;
    end if;
end
$apply$;
