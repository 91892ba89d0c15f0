-- Extends the leases of the given claims that have less than if_less_than left. Returns the tokens of all claims that still hold
-- their job.
CREATE OR REPLACE FUNCTION tailcar_renew(job_ids text[], holders uuid[], lease interval, if_less_than interval)
 RETURNS uuid[]
 LANGUAGE plpgsql
 SET enable_seqscan TO 'off'
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
begin
    update outbox
       set lease_until = now() + lease
     -- A locked job is skipped, since its own handler may be completing it. Nobody can take the job over while it is locked.
     where ctid = any(array(
           select ctid
             from outbox
            where job_id = any(job_ids) and claimed_by = any(holders) and lease_until < now() + if_less_than
              for no key update skip locked));
    return array(select claimed_by from outbox where job_id = any(job_ids) and claimed_by = any(holders));
end
$function$;
