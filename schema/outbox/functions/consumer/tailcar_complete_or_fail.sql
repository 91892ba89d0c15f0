-- Completes one job as tailcar_complete does, with a statement that is cheaper to start. It raises an error if the claim no longer
-- holds the job. That aborts the transaction, so the handler's rows cannot commit without the completion, and the caller can send
-- its commit in the same round trip.
CREATE OR REPLACE FUNCTION tailcar_complete_or_fail(id text, holder uuid, run_ms bigint, result jsonb DEFAULT NULL::jsonb)
 RETURNS void
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET plan_cache_mode TO 'force_generic_plan'
 SET enable_seqscan TO 'off'
 SET lock_timeout TO '50ms'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    parent text;
    size   bigint;
begin
    with ended as (
        delete from outbox where job_id = id collate "C" and claimed_by = holder
        returning tailcar_success_of(outbox, run_ms, $4) as success
    )
    insert into job_success select (success).* from ended returning parent_id, part_size into parent, size;
    if not found then
        raise exception 'the claim is lost: the job was cancelled, or taken over after its lease' using errcode = 'TC001';
    elsif parent is not null then
        perform tailcar_note_parts(parent, succeeded => 1, size_done => size);
    end if;
end
$function$;
