-- Applies the migrations that the record lacks.
declare
    migration record;
    recorded  bytea;
begin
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
    for migration in
        select * from unnest(array[@MIGRATIONS@]::record[]) as (version integer, description text, checksum bytea, sql text)
    loop
        select checksum into recorded from _sqlx_migrations where version = migration.version;
        if not found then
            execute migration.sql;
            insert into _sqlx_migrations values (migration.version, migration.description, now(), true, migration.checksum, 0);
        elsif recorded <> migration.checksum and migration.version >= @CHECKSUMS_FROM@ then
            raise 'migration % was previously applied but has been modified', migration.version;
        end if;
    end loop;
end;
