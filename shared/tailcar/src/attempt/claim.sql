-- claim::claim
--
-- $1 destination, $2 job ids and $3 their messages' generations, $4 lease, $5 whether a suspect may be claimed.
select job_id as "job_id!",
       answer as "answer!",
       ceil(extract(epoch from wait) * 1000)::bigint as wait_ms,
       (claimed).claimed_by, (claimed).attempt_count, (claimed).blocked_count, (claimed).deferred_count,
       (claimed).redrive_generation,
       (claimed).workflow_generation,
       (claimed).job_type, (claimed).payload::text, (claimed).artifact_key, (claimed).artifact_offset, (claimed).artifact_length,
       (claimed).dataset, (claimed).window_start, (claimed).window_generation, (claimed).max_attempts, (claimed).enqueued_at,
       (extract(epoch from now() - (claimed).enqueued_at) * 1000)::bigint as age_ms,
       (claimed).lease_until, (claimed).trace_header, nullif((claimed).group_name, '') as group_name, (claimed).job_key,
       (claimed).dead_reason, (claimed).last_error, (claimed).last_ending, (claimed).death::text
  from tailcar_outbox.tailcar_claim_jobs($1, $2, $3, $4, $5)
 order by place
