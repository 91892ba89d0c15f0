-- Stores `mark` as the new bookmark of its destination, and deletes the old one. The caller has already advanced notes_seen,
-- wakes_from and counts_from. This function advances the other positions, each to the first row that still needs attention.
CREATE OR REPLACE FUNCTION tailcar_bookmark_destination(rule tailcar_limit, mark tailcar_bookmark, moment timestamp with time zone)
 RETURNS void
 LANGUAGE plpgsql
AS $function$
begin
    if coalesce(rule.rate, rule.group_rate) is not null then
        mark.events_from := least(now(), (select send_at
                                            from outbox
                                           where destination = mark.destination and send_at between mark.events_from and now()
                                             and (lease_until > now()) is not true
                                           order by send_at, sequence
                                           limit 1));
    end if;
    mark.unstarted_from := least(moment, (select let_in_at
                                            from tailcar_rated_turns(mark.destination, mark.unstarted_from) as turn
                                           where not has_lapsed and (select status <> 'CLAIMED' from outbox where job_id = turn.job_id)
                                           limit 1));
    insert into tailcar_bookmark (destination, notes_seen, wakes_from, looks_from, counts_from, events_from, unstarted_from)
    values (mark.destination, mark.notes_seen, mark.wakes_from,
            least(moment, tailcar_next_look(mark.destination, mark.looks_from, moment)),
            mark.counts_from, mark.events_from, mark.unstarted_from);
    delete from tailcar_bookmark where (destination, bookmark_id) = (mark.destination, mark.bookmark_id);
end
$function$;
