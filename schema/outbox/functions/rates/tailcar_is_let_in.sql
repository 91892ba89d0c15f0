-- Guesses from an event's columns whether tailcar_let_in has admitted its job, which saves reading the job. That
-- function raises send_round, and sets created_at and next_attempt_at to the same time. Use the guess only where a rare
-- wrong one cannot break a limit.
CREATE OR REPLACE FUNCTION tailcar_is_let_in(send_round integer, created_at timestamp with time zone, next_attempt_at timestamp with time zone)
 RETURNS boolean
 LANGUAGE sql
 IMMUTABLE PARALLEL SAFE
    return send_round > 0 and created_at = next_attempt_at;
