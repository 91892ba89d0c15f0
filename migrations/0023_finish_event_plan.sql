-- As in 0009, the job of a redriven event is found by its primary key, whatever the statistics say. Naming
-- `finished_at` would allow the index of unfinished jobs, which looks empty until a backlog has been analysed.

create or replace function tailcar_finish_event() returns trigger
    language plpgsql security definer
    set enable_seqscan = off
as $$
begin
    update job
       set status = 'SUCCEEDED', attempt_count = 1, finished_at = now()
     where job_id = new.job_id and status not in ('SUCCEEDED', 'DEAD');
    return null;
end
$$;

do $$
begin
    execute format('alter function tailcar_finish_event set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;
