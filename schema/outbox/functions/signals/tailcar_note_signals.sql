-- Leaves a note for each job, so that tailcar_admit looks whether the signal that it waits for has come.
--
-- A sender leaves one, and so does whatever begins a wait. Neither can see the other before its commit, but the later note finds both.
CREATE OR REPLACE FUNCTION tailcar_note_signals(job_ids text[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    insert into job_part_note (destination, parent_id, is_signal) select destination, job_id, true from job where job_id = any(job_ids collate "C");
end
$function$;
