-- Returns a new id for a job without a key, or for an integration event. Its first three hex digits count quarters of an hour, so
-- that recent ids share index pages and PostgreSQL writes less WAL. The rest is that of a random UUID, so that a short prefix of an
-- id still tells jobs apart. It is half as long as the hash of a key, since each job stores its id in three rows and their indexes.
CREATE OR REPLACE FUNCTION tailcar_random_id()
 RETURNS text
 LANGUAGE sql
    return lpad(to_hex(floor(date_part('epoch', clock_timestamp()) / 900)::bigint % 4096), 3, '0')
           || substr(encode(uuid_send(gen_random_uuid()), 'hex'), 4);
