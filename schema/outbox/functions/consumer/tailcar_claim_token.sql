-- Returns a new token for the claimed_by of the job `id`. It is a UUID of version 7, with the time in milliseconds, 38 random bits and
-- the id's first eight digits, by which tailcar_is_own_parent finds the job. The constant 112 is 0x70, the byte that holds the version.
CREATE OR REPLACE FUNCTION tailcar_claim_token(id text)
 RETURNS uuid
 LANGUAGE sql
    return (left(encode(overlay(uuid_send(gen_random_uuid())
                                placing substring(int8send(((date_part('epoch', now()) * 1000)::bigint << 8) | 112) from 2) from 1),
                        'hex'), 24) || left(id, 8))::uuid;
