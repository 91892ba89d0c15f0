-- The events of the jobs in jobs.sql.
insert into tailcar_outbox.outbox_event (event_id, job_id, event_type, destination, redrive_generation, body, status, published_at)
select 'small:' || id || ':0', id, 'small', 'small', 0, repeat('x', 240), 'PUBLISHED', now()
  from (select lpad(to_hex(n * 4294967296 / $3), 8, '0') || right(encode(sha256(n::text::bytea), 'hex'), 56)
          from generate_series($1, $2 - 1) as n) as made (id)
