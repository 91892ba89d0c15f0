-- The outbox stays small: a job that has succeeded keeps its row until its retention ends, but not its event.

create table tailcar_retention (
    only_row      boolean     primary key default true constraint tailcar_retention_has_one_row check (only_row),
    trimmed_until timestamptz not null default now(),
    caught_up_at  timestamptz not null default now()
);

-- Each vacuum rewrites nearly all of job_pkey, so it should remove many entries at once. A user's own value stays.
do $$
begin
    if exists (select from pg_class where oid = 'job'::regclass and 'autovacuum_vacuum_scale_factor=0.01' = any(reloptions)) then
        alter table job set (autovacuum_vacuum_scale_factor = 0.1);
    end if;
end
$$;
alter table job_failure drop constraint if exists job_failure_job_fkey;
