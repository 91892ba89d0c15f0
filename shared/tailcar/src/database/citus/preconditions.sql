-- What the migrator cannot repair on Citus. Neither it nor a function goes on without these.
declare
    managed constant text := (
        select string_agg(format('%s.%I', relnamespace::regnamespace, relname), ', ' order by relname)
          from pg_dist_partition
          join pg_class on pg_class.oid = logicalrelid
          join pg_proc on pronamespace = relnamespace and proname = 'tailcar_insert_jobs'
         where relnamespace::regnamespace::text = 'tailcar_outbox'
               and relname in ('outbox', 'job_success', 'job_death', 'job_artifact', 'integration_event', 'tailcar_stored_schedule',
                               'job_signal', 'job_step', 'job_waiting', 'job_parent', 'job_part_note')
            or relname in ('artifact', 'collection_window', 'job', 'job_failure', 'outbox_event', 'lane', 'quarantined_message',
                           'operator_action', 'tailcar_runner', 'tailcar_schedule', 'tailcar_throughput',
                           'tailcar_start_failure', 'tailcar_job_type', 'tailcar_turn', 'tailcar_limit', 'tailcar_group_note',
                           'tailcar_group_look', 'tailcar_admission', 'tailcar_retention', 'tailcar_worker',
                           'tailcar_type_throughput', 'tailcar_backlog', 'tailcar_bookmark', 'tailcar_group_bookmark'));
begin
    if managed is not null then
        raise exception 'the outbox needs plain tables, but Citus manages %; drop any foreign key between them and a reference '
                        'table, run undistribute_table(..., cascade_via_foreign_keys => true) for those that remain, and migrate',
                        managed;
    end if;
    if not exists (select from pg_dist_node where groupid = 0) then
        raise exception 'the fence needs the coordinator in Citus''s metadata; run citus_set_coordinator_host(...) there, '
                        'then migrate';
    end if;
    if not citus_is_coordinator()
       and not exists (select from pg_dist_partition where logicalrelid = to_regclass('tailcar_outbox.tailcar_fence')) then
        raise exception 'this Citus node lacks the fence''s table; migrate the coordinator first, then this node';
    end if;
    -- Citus has copied the functions that an older migrator created.
    if exists (select from pg_proc
                where proname in ('tailcar_insert_jobs', 'tailcar_keep_failure', 'tailcar_finish_event')
                  and not exists (select from pg_class where relnamespace = pronamespace and relname = 'job')) then
        raise exception 'Citus has copied functions of another outbox to this node; set citus.enable_ddl_propagation to off '
                        'here, drop each function whose name begins with tailcar_ except tailcar_force_two_phase, and migrate';
    end if;
    -- Citus copies the sequence of the table `outbox` before it refuses to distribute that.
    if to_regclass('tailcar_outbox.tailcar_order_seq') is not null and to_regclass('tailcar_outbox.outbox') is null then
        raise exception 'Citus has copied a sequence of another outbox to this node; set citus.enable_ddl_propagation to off '
                        'here, drop sequence tailcar_outbox.tailcar_order_seq, and migrate';
    end if;
end;
