-- search::claim_first
select answer as "answer!", ceil(extract(epoch from wait) * 1000)::bigint as wait_ms, needs, job_id, job_type, redrive_generation,
       workflow_generation, send_at, sequence, claimed_by, lease_until, attempt_count, max_attempts, blocked_count,
       deferred_count, enqueued_at, (date_part('epoch', now() - enqueued_at) * 1000)::bigint as age_ms, last_ending, last_error,
       dead_reason, payload::text, unset_fields::text, job_key, group_name, trace_header, artifact_key, artifact_offset,
       artifact_length, dataset, window_start, window_generation, death::text, parent_id, step, checkpoint::text, parts::text,
       signals::text
  from tailcar_outbox.tailcar_claim_first($1, $2, $3, $4::text::jsonb, $5, $6, $7)
