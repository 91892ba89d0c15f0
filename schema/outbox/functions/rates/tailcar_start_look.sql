-- Returns when to check again whether a job that was admitted at `since` has started. Starting a job adds no row to
-- tailcar_group_note, so tailcar_admit has to poll. It polls less often the longer the job has waited.
CREATE OR REPLACE FUNCTION tailcar_start_look(since timestamp with time zone, moment timestamp with time zone)
 RETURNS timestamp with time zone
 LANGUAGE sql
 STABLE PARALLEL SAFE
    return moment + least(greatest((moment - since) / 4, '20 ms'), '1 minute');
