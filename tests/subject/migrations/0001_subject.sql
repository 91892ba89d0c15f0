-- Runs, effects, and calls, which stand for effects outside. No key prevents a duplicate row: only the claim does.
create table subject_run (job_id text not null, attempt integer not null);
create table subject_effect (job_id text not null);
create table subject_call (job_id text not null);
create index on subject_run (job_id);
create index on subject_effect (job_id);
create index on subject_call (job_id);

do $$
begin
    execute format('grant select, insert on subject_run, subject_effect, subject_call to %I',
                   tailcar_outbox.tailcar_role('consumer'));
end
$$;
