-- Returns whether this is the transaction of a part of `parent`, whose claim still holds. Such a transaction need not hold the parent.
-- The claim keeps that from being released, and a cancellation keeps the transaction from committing.
CREATE OR REPLACE FUNCTION tailcar_is_own_parent(parent text)
 RETURNS boolean
 LANGUAGE plpgsql
 STABLE
AS $function$
declare
    token  constant text := nullif(current_setting('tailcar.claim', true), '');
    digits constant text collate "C" := right(token, 8);
begin
    return exists (select from outbox
                    where job_id >= digits and job_id < digits || 'g' and claimed_by::text = token and parent_id = parent collate "C");
end
$function$;
