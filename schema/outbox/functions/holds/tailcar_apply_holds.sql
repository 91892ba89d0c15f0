-- Puts the declared job types and limits into force. Each host (a worker, a local run or a stack's reconciler) records what its
-- code declares in tailcar_hold, and hosts can disagree. This function takes the declarations that have precedence, and copies them
-- to tailcar_job_type and tailcar_limit, where all other statements read them. The copies stay after the last host has gone.
-- Returns the digests (hashes) of the limits that have changed.
--
-- Releases before 0.1.5 do not use tailcar_hold, and write to the two tables directly. Two rules keep such a release and this
-- function from overwriting each other over and over:
--
-- - The old release leaves a row alone if its own digest is in the row's list `replaced` and the row's held_until has not passed.
--   This function keeps both columns up to date for that purpose.
-- - This function does not replace a different declaration that the old release has written, which it recognises because the row's
--   digest differs from its held_digest. It makes an exception if a host has only just made its declaration (began_at = now()), or
--   if the old release has stopped renewing the row, so that held_until has passed.
--
-- During a database outage nobody can renew a row. So a held_until in the past shows that the old release has stopped only if the
-- caller can rule out a recent outage, which it says with `has_contact`.
--
-- If a declaration is unchanged, its row is rewritten only once held_until is off by more than `slack`. Otherwise each renewal by
-- each host would write every row.
CREATE OR REPLACE FUNCTION tailcar_apply_holds(has_contact boolean, slack interval)
 RETURNS text[]
 LANGUAGE sql
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    insert into tailcar_job_type as known (job_type, destination, max_attempts, max_age, backoff_base, backoff_cap, schedules,
                                           failure_job_type, digest, failure_digest, held_digest, held_until)
    select new.job_type, new.destination, new.max_attempts, new.max_age, new.backoff_base, new.backoff_cap, new.schedules,
           failure.job_type, new.digest, new.digest, new.digest, held.held_until
      from tailcar_held_types() as held
     cross join jsonb_populate_record(null::tailcar_job_type, declaration) as new
      left join tailcar_job_type as old on old.job_type = new.job_type
     -- If the declaration names no failure job and its host does not run the type, the stored failure job is kept. Only a host
     -- that runs the type may remove it.
     cross join coalesce(held.failure_job_type,
                         case when not runs and old.failure_digest = old.digest then old.failure_job_type end) as failure (job_type)
     where held.held_until > now()
       and (old.digest is null or old.digest = new.digest or began_at = now()
            or runs and (old.held_digest = old.digest or has_contact and old.held_until < now()))
       and ((old.digest, old.held_digest, old.failure_job_type) is distinct from (new.digest, new.digest, failure.job_type)
            or old.held_until not between held.held_until - slack and held.held_until + slack)
     order by 1
        on conflict (job_type) do update
       set (destination, max_attempts, max_age, backoff_base, backoff_cap, schedules, failure_job_type, digest, failure_digest,
            held_digest, held_until)
               = (excluded.destination, excluded.max_attempts, excluded.max_age, excluded.backoff_base, excluded.backoff_cap,
                  excluded.schedules, excluded.failure_job_type, excluded.digest, excluded.digest, excluded.digest,
                  excluded.held_until),
           replaced = (array_remove(known.digest || known.replaced, excluded.digest))[:8];

    with written as (
        insert into tailcar_limit as known (destination, concurrency, in_order, quiet, at_most, group_rate, group_period, rate,
                                            period, digest, held_digest, held_until, applied_until)
        select new.destination, new.concurrency, new.in_order, new.quiet, new.at_most, new.group_rate, new.group_period, new.rate,
               new.period, new.digest, new.digest, held.held_until,
               -- A new row without any limit is marked as fully applied, so that tailcar_apply_limit need not read the
               -- destination's jobs.
               case when coalesce(new.concurrency, new.group_rate, new.rate) is null then timestamptz 'infinity' else '-infinity' end
          from tailcar_held_destinations() as held
         cross join jsonb_populate_record(null::tailcar_limit, limits) as new
          left join tailcar_limit as old on old.destination = new.destination
         where rank = 1 and held.held_until > now()
           and (old.digest is null or old.digest = new.digest
                or runs and (began_at = now() or old.held_digest = old.digest or has_contact and old.held_until < now()))
           and ((old.digest, old.held_digest) is distinct from (new.digest, new.digest)
                or old.held_until not between held.held_until - slack and held.held_until + slack)
         order by 1
            on conflict (destination) do update
           set (concurrency, in_order, quiet, at_most, group_rate, group_period, rate, period, digest, held_digest, held_until)
                   = (excluded.concurrency, excluded.in_order, excluded.quiet, excluded.at_most, excluded.group_rate,
                      excluded.group_period, excluded.rate, excluded.period, excluded.digest, excluded.digest, excluded.held_until),
               replaced = (array_remove(known.digest || known.replaced, excluded.digest))[:8],
               applied_until = case when known.digest = excluded.digest then known.applied_until else '-infinity' end
        returning destination, digest, is_limited
    )
    select array(select written.digest
                   from written
                   left join tailcar_limit as old using (destination)
                  where coalesce(old.digest <> written.digest, written.is_limited))
$function$;
