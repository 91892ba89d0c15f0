-- Returns each sequence whose next number would not be above those already stored, with the highest stored number. This happens
-- after logical replication, which does not copy sequences. New jobs then overtake the older ones of their group.
--
-- It reads at most `sample` rows from each place where numbers are stored, or all rows if that is null.
CREATE OR REPLACE FUNCTION tailcar_lagging_sequences(sample bigint, OUT name text, OUT highest bigint)
 RETURNS SETOF record
 LANGUAGE plpgsql
 SECURITY DEFINER
 SET search_path TO 'pg_catalog', 'tailcar_outbox', 'pg_temp'
AS $function$
declare
    numbers   text;
    given_out bigint;
begin
    for name, numbers in
        select sequence, string_agg(format('(select %s limit $1)', source), ' union all ')
          -- The order makes the planner use an index. After a backlog, the outbox itself can be many empty pages.
          from (values ('tailcar_order_seq', 'sequence from outbox order by job_id'),
                       ('tailcar_order_seq', 'max(sequence) from integration_event'),
                       ('tailcar_order_seq', 'place from tailcar_turn'),
                       ('operator_action_action_id_seq', 'max(action_id) from operator_action'),
                       ('tailcar_group_note_note_id_seq', 'note_id from tailcar_group_note'),
                       ('tailcar_bookmark_bookmark_id_seq', 'bookmark_id from tailcar_bookmark'),
                       ('tailcar_group_bookmark_bookmark_id_seq', 'bookmark_id from tailcar_group_bookmark'),
                       ('tailcar_group_bookmark_bookmark_id_seq', 'version from tailcar_group_look'),
                       ('tailcar_group_bookmark_bookmark_id_seq', 'version from tailcar_admission')) as stored (sequence, source)
         group by sequence
         order by sequence
    loop
        -- The rows are read first. A row that is written in between could otherwise make a healthy sequence seem behind.
        execute format('select max(number) from (%s) as stored (number)', numbers) into highest using sample;
        execute format('select last_value - (not is_called)::integer from %I', name) into given_out;
        if highest > given_out then
            return next;
        end if;
    end loop;
end
$function$;
