-- Returns the distinct declarations that hosts have recorded in tailcar_hold for each destination, ranked by precedence. (A host is
-- a process that declares a pipeline; see tailcar_renew_holds.) The declaration with rank 1 applies.
--
-- Declarations from hosts that run the destination's jobs rank above those from hosts that only declare it. Within each of those
-- two kinds, the newest declaration, by began_at, ranks first. A worker's declaration is left out while a stack's relay serves the
-- destination, since the worker then leaves those jobs to the stack.
CREATE OR REPLACE FUNCTION tailcar_held_destinations()
 RETURNS TABLE(destination text, rank bigint, runs boolean, digest text, limits jsonb, job_types jsonb,
               began_at timestamp with time zone, held_until timestamp with time zone)
 LANGUAGE sql
 STABLE
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
    select destination, row_number() over (partition by destination order by runs desc, began_at desc, digest), runs, digest,
           limits, job_types, began_at, last_held_until
      from (select distinct on (destination, runs, digest)
                   *, max(held_until) over (partition by destination, runs, digest) as last_held_until
              from tailcar_hold
              join tailcar_host using (host_id)
             where not is_worker or destination not in (select unnest(tailcar_stack_destinations()))
             order by destination, runs, digest, began_at desc) as different
$function$;
