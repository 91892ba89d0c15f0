-- Returns how many milliseconds ago a claim was made, or null if its token contains no time.
CREATE OR REPLACE FUNCTION tailcar_claim_age_ms(token uuid)
 RETURNS bigint
 LANGUAGE sql
    return (date_part('epoch', clock_timestamp()) * 1000)::bigint - tailcar_claimed_ms(token);
