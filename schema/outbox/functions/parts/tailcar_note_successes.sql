-- Leaves one note for each parent of the parts that a statement has completed. The arrays have an element for each part.
CREATE OR REPLACE FUNCTION tailcar_note_successes(parents text[], sizes bigint[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    perform tailcar_note_parts(parent, succeeded => count(*), size_done => sum(size)::bigint)
       from unnest(parents, sizes) as part (parent, size)
      group by parent;
end
$function$;
