-- Returns a new token for claimed_by. It is a UUID of version 7, with the time in milliseconds and 70 random bits. The constant
-- 112 is 0x70, the byte that holds the version.
CREATE OR REPLACE FUNCTION tailcar_claim_token()
 RETURNS uuid
 LANGUAGE sql
    return encode(overlay(uuid_send(gen_random_uuid())
                      placing substring(int8send(((date_part('epoch', now()) * 1000)::bigint << 8) | 112) from 2) from 1),
                          'hex')::uuid;
