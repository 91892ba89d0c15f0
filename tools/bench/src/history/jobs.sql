-- Ids are spread evenly like real ones, but come in order, so that each page of an index is written once.
insert into tailcar_outbox.job (job_id, job_type, destination, max_attempts, attempt_count, status, payload, finished_at)
select lpad(to_hex(n * 4294967296 / $3), 8, '0') || right(encode(sha256(n::text::bytea), 'hex'), 56),
       'small', 'small', 8, 1, 'SUCCEEDED', '{"item_id": "item", "revision": "1"}', now()
  from generate_series($1, $2 - 1) as n
