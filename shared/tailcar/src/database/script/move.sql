-- Moves an outbox that 0.1 has installed beside the service's tables into tailcar_outbox. It copies no rows, and the objects keep
-- their permissions.
declare
    -- All that such an outbox can have. The prefix alone could also match a function of the service.
    names constant name[] := array(select 'tailcar_' || name from regexp_split_to_table('
        add_counts admission_due_at admit admitted advance_sequence apply_holds apply_limit audit_limit backoff blank_bookmark
        bookmark_destination bookmark_group bookmark_of bury cancel_job carry_workflow catch_up cause check_event check_job
        choose claim claim_age_ms claim_jobs claim_new claim_token claimed_ms complete complete_or_fail complete_unless_locked
        complete_unlocked copy_job counted_at counts crashes delete_events delete_jobs delete_unsent_event destination_room
        due_at due_destinations due_since end_claims end_smoke enqueue enqueue_conflict enqueue_error enqueue_failure_job
        enqueue_in_group enqueue_job event_id event_ids exchange expects_work expedite expire_counts expire_jobs expiry_reason
        fail finish finish_alone finish_event first_due flush_commit foreign_objects forget_groups forget_job_types give_back
        group_bookmark_of group_error has_job_in_flight has_open_writers has_succeeded heartbeat held_destinations held_types
        hide hold_back id_of_key insert_jobs insert_jobs_as_owner is_let_in job_error job_id job_rows job_state job_version
        keep_bookmarks keep_failure lagging_sequences lapse last_ending lead_room let_in limit_text line_up lock_job locked_by
        long_groups look look_at_groups mark_published may_bar measure_backlogs merge message name_host needs new_notes next_look
        note_relay oldest_snapshot ordered_events out_of_time_delay park park_if_barred park_jobs parked pass_over_locked pause
        pause_group payload_error payload_is_small payload_is_too_long payload_text places postpone publish queue_looks random_id
        rate_room rated_turns read_message receive record_holds record_retention refund refuse_writer remove_jobs renew
        renew_holds reschedule_job resend restore_turns role schema serve_groups session_name short_pause sort_batch
        stack_destinations start_look start_smoke state store_messages survey take_notes timed_turns trim_events try_enqueue_job
        turn_of turn_state turns uncrowded_time unlocked_jobs unseen unstarted_since wait_for_release wait_in_outbox wake
        was_deleted was_locked was_redriven wasted_reads with_groups write_job write_job_as_owner write_jobs write_request
        write_rows',
        '\s+') as name);
begin
    for renewal in
        select statement
          from (-- The views and functions that stood in for the real ones.
                select 1, format('drop view %s', oid::regclass)
                  from pg_class where relnamespace = 'tailcar_outbox'::regnamespace and relname = any(former_tables)
                union all
                select 2, format('drop function %s', oid::regprocedure)
                  from pg_proc where pronamespace = 'tailcar_outbox'::regnamespace and proname = any(names)
                union all
                -- Before the tables, since a signature may name a table's row type with its present schema.
                select 3, format('alter function %s set schema tailcar_outbox', oid::regprocedure)
                  from pg_proc where pronamespace = former_schema and proname = any(names)
                union all
                select 4, format('alter table %s set schema tailcar_outbox', oid::regclass)
                  from pg_class where relnamespace = former_schema and relname = any(former_tables)
               ) as steps (step, statement)
         order by step
    loop
        execute renewal;
    end loop;
    perform set_config('role', pg_get_userbyid(outbox_owner), true);

    -- The record had the market's migrations too, which are now a service's own. So are those from 1000 on, which users added.
    if exists (select from _sqlx_migrations where version >= 1000) then
        execute format('create table %s._sqlx_migrations (like _sqlx_migrations including all);
                        insert into %1$s._sqlx_migrations select * from _sqlx_migrations where version >= 1000', former_schema);
    end if;
    delete from _sqlx_migrations where version = 2 or version > 500;
end;
