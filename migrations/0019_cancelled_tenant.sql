-- A cancelled job keeps its tenant for a redrive.

alter table job add column kept_ordering_key text collate "C";
comment on column job.kept_ordering_key is
    'The ordering_key of the event that a cancellation deleted. It is written only then, so it costs enqueuing nothing.';

create or replace function tailcar_delete_unsent_event() returns trigger
    language plpgsql security definer
as $$
begin
    with deleted as (
        -- If it is locked, it is being sent. The consumer then finds the job finished.
        delete from outbox_event
         where event_id = (select event_id
                             from outbox_event
                            where event_id = tailcar_event_id(new.job_type, new.job_id, new.redrive_generation)
                              and published_at is null
                              and dead_reason is null
                              for update skip locked)
        returning ordering_key
    )
    update job
       set kept_ordering_key = deleted.ordering_key
      from deleted
     where job_id = new.job_id and deleted.ordering_key is not null;
    return null;
end
$$;
do $$
begin
    execute format('alter function tailcar_delete_unsent_event set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
