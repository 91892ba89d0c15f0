-- An idle relay asks about all its destinations in one statement, and a consumer completes a job in the message that commits it.

alter table lane add column watched_until timestamptz;
comment on column lane.watched_until is 'The end of the relay that has started last. Those that end sooner look less often.';
comment on column lane.relayed_at is 'When the relay of a stack last watched or took the lane. Workers stand by while that is recent.';

create trigger lane_watched before update of watched_until on lane
    for each row when (current_setting('application_name') <> 'tailcar local run') execute function tailcar_note_relay();

create function tailcar_due_destinations(queues text[], recent interval) returns text[]
    language plpgsql stable
    set plan_cache_mode = force_generic_plan
    set enable_seqscan = off
    set enable_bitmapscan = off
    set enable_sort = off
    set jit = off
as $$
begin
    -- With "order by", since the index that serves it is then the only choice, whatever the statistics.
    return (
        select array_agg(queue)
          from unnest(queues) as queue
         where (select true from tailcar_group_note where destination = queue collate "C" order by note_id limit 1)
            or (select true from tailcar_turn where destination = queue collate "C" and wake_at <= now() order by wake_at limit 1)
            or (select applied_until < 'infinity' from tailcar_limit where destination = queue collate "C")
            or (select paused_until > now() from lane where destination = queue collate "C") is not true
               and ((select true
                       from outbox_event
                      where destination = queue collate "C" and status = 'NEW'
                        and next_attempt_at between coalesce(now() - recent, '-infinity') and now()
                      order by next_attempt_at, sequence
                      limit 1)
                    or (select true
                          from tailcar_group_look
                         where destination = queue collate "C" and look_at > '-infinity' and look_at <= now()
                         order by look_at
                         limit 1)));
end
$$;
comment on function tailcar_due_destinations is
    'Those with an event to send or with work for tailcar_admit; null if there is none. With recent, only events count '
    'that have been due for no longer.';

create function tailcar_complete_or_fail(job_id text, holder uuid, attempt integer, generation integer) returns void
    language plpgsql volatile
    set lock_timeout = '50ms'
as $$
begin
    if cardinality(tailcar_complete(array[job_id], array[holder], array[attempt], array[generation])) = 0 then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    end if;
end
$$;
comment on function tailcar_complete_or_fail is
    'tailcar_complete_unless_locked for one job. It raises if the claim is lost, so that a commit can follow unseen.';

do $$
begin
    execute format('alter function tailcar_due_destinations set search_path = pg_catalog, %I, pg_temp', current_schema());
    execute format('alter function tailcar_complete_or_fail set search_path = pg_catalog, %I, pg_temp', current_schema());
end
$$;

grant update (watched_until) on lane to tailcar_relay;
