-- Sets up a run of `make smoke`, and returns the ids of its jobs. It enqueues five jobs that do nothing for each destination.
-- Those of the destination `late` are delayed by late_seconds, which gives the test time to purge their messages and so simulate
-- a loss. It also inserts an artifact row that no job refers to, for the sweeper to find.
--
-- It runs as its owner, so that the operator function needs no permission to enqueue other jobs.
CREATE OR REPLACE FUNCTION tailcar_start_smoke(run text, destinations text[], late text, late_seconds integer)
 RETURNS text[]
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    job_ids text[];
begin
    select pg_catalog.array_agg(enqueued.job_id)
      into job_ids
      from tailcar_enqueue((
               select pg_catalog.json_agg(pg_catalog.json_build_object(
                          'job_type', 'tailcar-smoke', 'destination', destination, 'payload', '{}'::json,
                          'identity', pg_catalog.json_build_object('run', run, 'destination', destination, 'number', number)))
                 from pg_catalog.unnest(destinations) as destination
                cross join generate_series(1, 5) as number)) as enqueued;
    update outbox
       set status = 'RETRY', next_attempt_at = now() + make_interval(secs => late_seconds)
     where job_id = any(job_ids) and destination = late and status = 'PENDING';
    -- The row is dated 1970, which is beyond any grace period, so that the sweeper deletes the object at once.
    insert into artifact (key, owner, created_at) values ('artifacts/' || run, 'smoke', 'epoch');
    return job_ids;
end
$function$;
