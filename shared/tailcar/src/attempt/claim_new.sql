-- claim::claim_new
--
-- $1 destination, $2 job ids, $3 lease. Returns the columns of claim.sql for the jobs that it has won.
select job_id as "job_id!",
       'won' as "answer!",
       null::bigint as wait_ms,
       claimed_by, attempt_count, blocked_count, deferred_count, redrive_generation, workflow_generation,
       job_type, payload::text, artifact_key, artifact_offset, artifact_length, dataset, window_start, window_generation,
       max_attempts, enqueued_at,
       (date_part('epoch', now() - enqueued_at) * 1000)::bigint as age_ms,
       lease_until, trace_header, nullif(group_name, '') as group_name, job_key, dead_reason, last_error,
       null::text as last_ending, null::text as death
  from tailcar_outbox.tailcar_claim_new($1, $2, $3)
