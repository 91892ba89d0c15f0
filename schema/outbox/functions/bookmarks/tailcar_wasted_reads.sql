-- Counts the index entries that this session has read, and that a new bookmark would have skipped. Those are the entries of dead
-- rows, and all that tailcar_catch_up reads. Only the difference between two calls in the same transaction has a meaning.
CREATE OR REPLACE FUNCTION tailcar_wasted_reads()
 RETURNS bigint
 LANGUAGE plpgsql
AS $function$
declare
    scanned constant regclass[] := array['tailcar_turn_in_group'::regclass, 'tailcar_turn_to_wake'::regclass,
                                         'tailcar_turn_to_wake_in_group'::regclass, 'tailcar_turn_let_in'::regclass,
                                         'tailcar_group_note_by_writer'::regclass, 'outbox_unsent'::regclass,
                                         'tailcar_group_look_pkey'::regclass, 'tailcar_group_look_due'::regclass,
                                         'tailcar_admission_pkey'::regclass, 'tailcar_admission_by_time'::regclass,
                                         'job_part_note_by_writer'::regclass];
begin
    return (select sum(pg_stat_get_xact_tuples_returned(name) - pg_stat_get_xact_tuples_fetched(name)) from unnest(scanned) as name)
           + pg_stat_get_xact_tuples_returned('tailcar_turn_changed'::regclass);
end
$function$;
