-- Returns the time that a claim's token contains, in milliseconds since 1970. Returns null if the token is not from
-- tailcar_claim_token, but is a random one that the consumer made itself.
CREATE OR REPLACE FUNCTION tailcar_claimed_ms(token uuid)
 RETURNS bigint
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return case when get_byte(uuid_send(token), 6) = 112 then ('x' || encode(substr(uuid_send(token), 1, 6), 'hex'))::bit(48)::bigint end;
