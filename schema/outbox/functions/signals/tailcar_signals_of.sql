-- Returns a job's signals as its handler gets them: {"sent": {name: value, …}, "timed_out": [name, …]}.
CREATE OR REPLACE FUNCTION tailcar_signals_of(id text)
 RETURNS jsonb
 LANGUAGE plpgsql
 STABLE
AS $function$
begin
    return (select jsonb_build_object('sent', coalesce(jsonb_object_agg(name, value) filter (where value is not null), '{}'),
                                      'timed_out', coalesce(jsonb_agg(name order by name) filter (where value is null), '[]'))
              from job_signal
             where job_id = id collate "C");
end
$function$;
