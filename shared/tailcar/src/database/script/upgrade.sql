-- Brings the tables, functions and triggers to this release's revision, unless the outbox has a later one.
-- The lists of jobs need the character "…", so this line makes a database refuse the script if its encoding lacks that.
<<upgrade>>
declare
    revision     constant jsonb := manifest - 'signatures';
    is_new       constant boolean := to_regnamespace('tailcar_outbox') is null;
    -- Everything in the schema that can be granted.
    objects      constant text := $$
        select oid, 'schema' as kind, oid::regnamespace::text as name, nspacl as acl
          from pg_namespace where nspname = 'tailcar_outbox'
        union all
        select oid, case relkind when 'S' then 'sequence' else 'table' end, oid::regclass::text, relacl
          from pg_class where relnamespace = 'tailcar_outbox'::regnamespace
        union all
        select oid, 'routine', oid::regprocedure::text, proacl
          from pg_proc where pronamespace = 'tailcar_outbox'::regnamespace$$;
    installed    jsonb;
    applied      bigint[] := '{}';
    locks_tables boolean;
    existing     oid[];
    retired      oid[];
    dependents   text;
begin
    if former_schema is not null then
        execute format('select array(select version from %s._sqlx_migrations)', former_schema) into applied;
        if applied = '{}' then
            raise 'the outbox has an empty migration record, as after a dump without data: copy the rows of '
                  '%._sqlx_migrations too, or leave the outbox out of the dump', former_schema;
        end if;
    end if;
    if to_regprocedure('tailcar_revision()') is not null then
        installed := tailcar_revision();
    end if;
    exit upgrade when installed -> 'number' > revision -> 'number';
    locks_tables := not applied @> '{@VERSIONS@}' or installed -> 'triggers_digest' is distinct from revision -> 'triggers_digest';
    exit upgrade when installed = revision and not locks_tables;

    if not acts_as_owner then
        raise insufficient_privilege using message = format(
            'the outbox belongs to another database user: migrate as %s, or as a member that inherits its permissions', outbox_owner);
    elsif is_new and not has_database_privilege(current_database(), 'create') then
        raise insufficient_privilege using message = format(
            'permission denied to create the schema tailcar_outbox; migrate as the owner of the database, or have it run: '
            'create schema tailcar_outbox authorization %s;', outbox_owner);
    elsif is_new then
        execute format('create schema tailcar_outbox authorization %s', outbox_owner);
    end if;
    if locks_tables then
@LOCK@
    end if;
    if former_schema <> 'tailcar_outbox'::regnamespace then
@MOVE@
    end if;
    perform set_config('role', pg_get_userbyid(outbox_owner), true);
    execute format($$select array(select oid from (%s) as object where kind <> 'schema' or not $1)$$, objects)
       into existing using is_new;

    -- The triggers are gone while the tables change, so that no migration runs a function that was written for other tables.
    for renewal in
        select format('drop trigger %I on %s', tgname, tgrelid::regclass)
          from pg_trigger
          join pg_class on pg_class.oid = tgrelid and relnamespace = 'tailcar_outbox'::regnamespace
         where locks_tables and tgfoid in (select oid from (@SIGNATURES@) as ours)
    loop
        execute renewal;
    end loop;
@TABLES@
@FUNCTIONS@
    if locks_tables then
        execute $triggers$
@TRIGGERS@$triggers$;
    end if;
    execute format('create or replace function tailcar_revision() returns jsonb language sql stable return %L::jsonb', revision);
@NEW_OBJECTS@
    -- obsolete.sql drops these later. Trying it now shows whether one of the service's objects needs them.
    if retired <> '{}' then
        begin
            execute format('drop function %s', array_to_string(retired::regprocedure[], ', '));
            raise sqlstate 'TC000';
        exception when sqlstate 'TC000' then
            foreach renewal in array retired::regprocedure[]::text[] loop
                execute format('comment on function %s is ''obsolete''', renewal);
            end loop;
        end;
    end if;
    -- A former body may still call these, so each gets its name back, unless a call could then mean either it or its successor. One that
    -- runs as its owner is where a host's call begins, which must not happen any more.
    for renewal in
        select format('alter function %s rename to %I', oid::regprocedure, replace(proname, '_retired', ''))
          from pg_proc as former
         where oid = any(retired) and not prosecdef
           and not exists (select from pg_proc
                            where pronamespace = former.pronamespace and proname || '_retired' = former.proname
                              and pronargs - pronargdefaults <= former.pronargs and former.pronargs - former.pronargdefaults <= pronargs)
    loop
        execute renewal;
    end loop;
exception when dependent_objects_still_exist then
    get stacked diagnostics dependents = pg_exception_detail;
    raise dependent_objects_still_exist using message = format(
        'the upgrade replaces an object that one of yours depends on. Drop yours, migrate, and create it again: %s', dependents);
end;
