-- Rows that are deleted by hand block no id and strand no job.

create function tailcar_delete_events() returns trigger
    language plpgsql security definer
    -- The session keeps this plan, also if it was made for a small table.
    set enable_seqscan = off
as $$
begin
    if tg_op = 'TRUNCATE' then
        delete from outbox_event where job_id is not null;
    else
        delete from outbox_event
         using deleted
         where event_id = any(tailcar_event_ids(deleted.job_type, deleted.job_id, deleted.redrive_generation));
    end if;
    return null;
end
$$;
comment on function tailcar_delete_events() is
    'Deletes the events of deleted jobs. Unlike a foreign key with its index, it costs enqueuing nothing.';
revoke execute on function tailcar_delete_events() from public;
do $$
begin
    execute format('alter function tailcar_delete_events() set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;

create trigger job_deleted after delete on job
    referencing old table as deleted
    execute function tailcar_delete_events();
create trigger job_truncated after truncate on job
    execute function tailcar_delete_events();
comment on column outbox_event.job_id is
    'The job that the message wakes. An integration event has none until it is DEAD: then it gets one of the same id, which people redrive or dismiss. No foreign key and no index, because they slow down enqueuing: tailcar_event_ids finds a job''s events, and a trigger deletes them with it.';

create function tailcar_message(version bigint, job_type text, job_id text, redrive_generation integer) returns text
    language sql stable parallel safe
as $$
    select pg_catalog.format('{"version":%s,"event_id":%s,"event_type":%s,"job_id":"%s","redrive_generation":%s}',
                             version, pg_catalog.to_json(tailcar_event_id(job_type, job_id, redrive_generation)),
                             pg_catalog.to_json(job_type), job_id, redrive_generation)
$$;
comment on function tailcar_message(bigint, text, text, integer) is 'The body of the message that wakes a job in this generation.';

-- The reconciler writes the event of an unfinished job again if it is gone.
grant insert (event_id, job_id, event_type, destination, redrive_generation, body, trace_header, send_round)
   on outbox_event to tailcar_reconciler;
