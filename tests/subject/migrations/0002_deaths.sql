-- Each death that is due a failure job. It is recorded by other columns than the outbox's own trigger uses, to check that one.
create table subject_death (job_id text not null, redrive_generation integer not null);
create function subject_record_death() returns trigger
    language plpgsql security definer set search_path from current
as $$
begin
    insert into subject_death values (new.job_id, new.redrive_generation);
    return null;
end
$$;
create trigger subject_died after update of status on tailcar_outbox.job
    for each row when (new.job_type in ('watched', 'killer') and old.status <> 'DEAD' and new.status = 'DEAD'
                       and new.dead_reason not in ('STALE', 'CANCELLED'))
    execute function subject_record_death();
