-- One job is enqueued from typed arguments, by two plain inserts. Reading JSON, sorting and joining pay only for many.

create function tailcar_refuse_writer() returns void
    language plpgsql stable
as $$
begin
    raise insufficient_privilege using message = pg_catalog.format(
        'permission denied to enqueue jobs; have the owner of the outbox run: grant %s to %I;',
        coalesce(to_regrole(tailcar_role('writer'))::text,
                 pg_catalog.format('execute on function %1$s.tailcar_write_job_as_owner, %1$s.tailcar_insert_jobs_as_owner',
                                   tailcar_schema())),
        current_user);
end
$$;
comment on function tailcar_refuse_writer is 'Fails, and names the grant that the caller lacks to enqueue.';

create function tailcar_write_job(job_id text, job_type text, destination text, payload jsonb, max_attempts integer,
                                  max_age interval, key text, run_at timestamptz, ordering_key text, trace_header text)
    returns text
    language plpgsql volatile
    -- The session keeps its plans, also if they were made for a small table.
    set enable_seqscan = off
as $$
#variable_conflict use_variable
declare
    due_at timestamptz;
begin
    if not has_any_column_privilege('job'::regclass, 'insert') then
        if not has_function_privilege('tailcar_write_job_as_owner'::regproc, 'execute') then
            perform tailcar_refuse_writer();
        end if;
        return tailcar_write_job_as_owner($1, $2, $3, $4, $5, $6, $7, $8, $9, $10);
    end if;
    if octet_length(payload::text) > 131072 then
        raise invalid_parameter_value
            using message = 'payload is longer than 128 KiB when its numbers are written without exponents';
    end if;
    due_at := tailcar_due_at(run_at); -- not before, where a writer may lack the permission

    insert into job (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
                     job_key, enqueued_at, next_attempt_at)
    values (job_id, job_type, destination, payload, max_attempts, max_age, trace_header,
            left(key, 256), coalesce(due_at, clock_timestamp()), coalesce(due_at, now()))
        on conflict on constraint job_pkey do nothing;
    if not found then
        -- Without a row: the janitor has just removed the job, which finished long ago.
        -- Every text here has the collation of the caller's arguments, which may come from any column.
        perform from job
          where job.job_id = job_id collate "C"
            and ((job.job_type, job.destination, job.payload) <> (job_type collate "C", destination collate "C", payload)
                 or job.dataset is not null);
        return case when found then 'CONFLICT' else 'KNOWN' end;
    end if;

    insert into outbox_event (event_id, job_id, event_type, destination, redrive_generation, body,
                              ordering_key, trace_header, created_at, next_attempt_at)
    values (tailcar_event_id(job_type, job_id, 0), job_id, job_type, destination, 0, tailcar_message(1, job_type, job_id, 0),
            ordering_key, trace_header, coalesce(due_at, now()), coalesce(due_at, now()));
    return 'CREATED';
end
$$;
comment on function tailcar_write_job is
    'What tailcar_write_jobs does, for one job without a window or an artifact. Its callers check the job and compute its id.';

-- Writers call these from this commit on, also where new functions are closed by default. Neither adds a permission.
grant execute on function tailcar_write_job, tailcar_refuse_writer to public;

create function tailcar_write_job_as_owner(text, text, text, jsonb, integer, interval, text, timestamptz, text, text) returns text
    language plpgsql volatile security definer
as $$
begin
    return tailcar_write_job($1, $2, $3, $4, $5, $6, $7, $8, $9, $10);
end
$$;
comment on function tailcar_write_job_as_owner is 'Lets a writer enqueue a job without being able to read any.';
revoke execute on function tailcar_write_job_as_owner from public;

create or replace function tailcar_write_jobs(jobs json) returns table (job_id text, outcome text)
    language plpgsql volatile
as $$
begin
    if has_any_column_privilege('job'::regclass, 'insert') then
        return query select * from tailcar_insert_jobs(jobs);
    elsif has_function_privilege('tailcar_insert_jobs_as_owner'::regproc, 'execute') then
        return query select * from tailcar_insert_jobs_as_owner(jobs);
    else
        perform tailcar_refuse_writer();
    end if;
end
$$;

create or replace function tailcar_enqueue_job(job_type text, payload jsonb default '{}', key text default null,
                                               destination text default null, max_attempts integer default null,
                                               max_age interval default null, run_at timestamptz default null,
                                               out job_id text, out outcome text)
    language plpgsql volatile
as $$
declare
    seconds constant numeric := ceil(extract(epoch from max_age));
    error   constant text := case
        when coalesce(job_type, '') = '' then 'job_type is missing, empty or not text'
        when destination = '' then 'destination is missing, empty or not text'
        when jsonb_typeof(payload) is distinct from 'object' then 'payload is missing or not an object'
        when octet_length(payload::text) > 65536 then 'payload is longer than 64 KiB; store the data and refer to them'
        when max_attempts not between 1 and 999999999 then 'max_attempts is not a whole number between 1 and 999999999'
        when seconds not between 1 and 999999999 then 'max_age in seconds is not a whole number between 1 and 999999999'
    end;
begin
    if error is not null then
        raise invalid_parameter_value using message = error;
    end if;
    -- What tailcar_job_id gives for an identity of this one field; a test compares them.
    job_id := encode(sha256(convert_to(
        pg_catalog.format('{"job_type":%s,"%s":%s}', pg_catalog.to_json(job_type),
                          case when key is null then 'random' else 'key' end,
                          pg_catalog.to_json(coalesce(key, gen_random_uuid()::text))),
        'UTF8')), 'hex');
    outcome := tailcar_write_job(job_id, job_type, coalesce(destination, job_type), payload, coalesce(max_attempts, 8),
                                 make_interval(secs => seconds::double precision), key, run_at, null, null);
    if outcome = 'CONFLICT' then
        raise unique_violation using message = pg_catalog.format(
            'a %s job with the key %s already exists with another payload or destination',
            pg_catalog.to_json(job_type), pg_catalog.to_json(left(key, 200)));
    end if;
end
$$;

do $$
declare
    name text;
begin
    foreach name in array array['tailcar_refuse_writer', 'tailcar_write_job', 'tailcar_write_job_as_owner',
                                'tailcar_write_jobs', 'tailcar_enqueue_job'] loop
        execute format('alter function %I set search_path = pg_catalog, %I, pg_temp', name, current_schema());
    end loop;
    -- Whoever may enqueue many jobs may enqueue one.
    for name in
        select coalesce(nullif(grantee, 0)::regrole::text, 'public')
          from pg_proc, aclexplode(proacl)
         where oid = 'tailcar_insert_jobs_as_owner'::regproc
    loop
        execute format('grant execute on function tailcar_write_job_as_owner to %s', name);
    end loop;
end
$$;
