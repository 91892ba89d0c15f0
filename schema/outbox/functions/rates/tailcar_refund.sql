-- Updates the counters in tailcar_admission for jobs that are no longer admitted, which the given rows of tailcar_group_note
-- report. If a job never started, it is also subtracted from the period in which it was counted, so that another job can run in its
-- place. That room is not carried over into a later period.
CREATE OR REPLACE FUNCTION tailcar_refund(queue text, ended tailcar_group_note[])
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    perform tailcar_add_counts(queue, array(
        select (queue, counts.group_name, counts.admitted_at, -count(*), null)::tailcar_admission
          from unnest(ended)
         cross join tailcar_counts(group_name, counted_at, group_counted_at) as counts
         where is_unused or counts.admitted_at = '-infinity'
         group by counts.group_name, counts.admitted_at));
end
$function$;
