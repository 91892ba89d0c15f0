-- Removes a test's rows, and restarts the sequences and the statistics.
--
-- DELETE would leave dead rows behind, which change plans and the number of buffers that a statement reads.
-- TRUNCATE makes new files for each table and index, so it gets only the tables that were written to.
do $$
declare
    written text := (
        select string_agg(oid::regclass::text, ', ')
          from pg_class
         where case when relkind = 'r' and relnamespace in (to_regnamespace('public'), to_regnamespace('tailcar_outbox'))
                    then relname <> '_sqlx_migrations' and pg_relation_size(oid) > 0 end);
begin
    -- The trigger on job would load the JIT compiler, which takes longer than all the rest.
    set local jit = off;
    if written is not null then
        execute format('truncate %s cascade', written);
    end if;
    perform setval(seqrelid, seqstart, false) from pg_sequence;
    perform pg_stat_reset();
end
$$
