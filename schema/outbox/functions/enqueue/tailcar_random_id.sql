-- Returns a new id for a job without a key, or for an integration event. Its first three hex digits count quarters of an hour, so
-- that recent ids share index pages and PostgreSQL writes less WAL. All other digits are random, so that a short prefix of an id
-- still tells jobs apart.
CREATE OR REPLACE FUNCTION tailcar_random_id()
 RETURNS text
 LANGUAGE sql
    return lpad(to_hex(floor(date_part('epoch', clock_timestamp()) / 900)::bigint % 4096), 3, '0')
           || substr(encode(sha256(uuid_send(gen_random_uuid())), 'hex'), 4);
