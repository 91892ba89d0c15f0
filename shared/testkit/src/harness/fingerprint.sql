-- This text changes if a test does anything to its database that empty.sql would not undo.
--
-- Writing a row gives it a newer xmin, so the sum of a catalog's xmins changes with every insert, update and delete.
-- Creating or dropping an object in a schema writes to pg_depend. The other catalogs show what was altered or granted.
-- VACUUM and ANALYZE overwrite a table's size in place, so the sizes are added up too.
select row(
    (select sum(xmin::text::bigint) from pg_depend),
    (select sum(xmin::text::bigint) from pg_namespace),
    (select row(sum(xmin::text::bigint), sum(reltuples::bigint)) from pg_class where relname !~ '^pg_'),
    (select sum(xmin::text::bigint) from pg_attribute),
    (select sum(xmin::text::bigint) from pg_constraint),
    (select sum(xmin::text::bigint) from pg_index),
    (select sum(xmin::text::bigint) from pg_sequence),
    (select sum(xmin::text::bigint) from pg_trigger),
    (select sum(xmin::text::bigint) from pg_proc),
    (select sum(xmin::text::bigint) from pg_default_acl),
    (select row(datdba, datacl, datconnlimit, array(select setconfig::text from pg_db_role_setting where setdatabase = oid))
       from pg_database where datname = current_database()),
    -- The records of migrations keep their rows. Which ones exist depends on the layout, so it takes a dynamic query.
    array(select query_to_xml(format('select sum(xmin::text::bigint) from %s', oid::regclass), false, true, '')
            from pg_class where relname = '_sqlx_migrations' and relkind = 'r')
)::text
