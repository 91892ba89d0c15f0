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

-- Claims that made more than two jobs of a group run at once, under a limit.
create table subject_excess (job_id text not null);
create function subject_count_group() returns trigger
    language plpgsql security definer set search_path from current
as $$
begin
    insert into subject_excess
    select new.job_id
      from tailcar_outbox.outbox
     where (destination, turn_group, status) = (new.destination, new.turn_group, 'CLAIMED')
       and exists (select from tailcar_outbox.tailcar_limit where destination = new.destination and concurrency is not null)
    having count(*) > 2;
    return null;
end
$$;
create trigger subject_claimed after update of claimed_by on tailcar_outbox.outbox
    for each row when (new.turn_group not in ('', '(no group)') and new.status = 'CLAIMED') execute function subject_count_group();
