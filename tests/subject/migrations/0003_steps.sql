-- The row that each step of a long job writes. No key prevents a second one.
create table subject_step (job_id text not null, step integer not null);
create index on subject_step (job_id);

do $$
begin
    execute format('grant select, insert on subject_step to %I', tailcar_outbox.tailcar_role('consumer'));
end
$$;
