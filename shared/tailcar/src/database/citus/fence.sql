-- The statements that install what the fence lacks on this node. Functions refuse to start while there are any.
--
-- Citus chooses two-phase commit when it begins to copy rows into one of its tables, even if none follows. Such a copy
-- reaches no shard, so one table on the coordinator serves every node, wherever shards move and whichever node is down.
with fenced (relation, events) as (values
    -- Enqueuing, publishing, completing, continuing, signalling, cancelling and rescheduling. Turns, notes and checkpoints change only
    -- together with one of these.
    ('job', 'insert'),
    ('integration_event', 'insert'),
    ('job_success', 'insert'),
    ('job_signal', 'insert'),
    ('job_death', 'insert or update or delete'),
    ('outbox', 'update of enqueued_at'),
    ('job_waiting', 'update of run_at'),
    ('tailcar_stored_schedule', 'insert or update or delete'),
    ('artifact', 'update of state'),
    ('collection_window', 'insert or update')
), fence (oid) as (
    select to_regclass('tailcar_outbox.tailcar_fence')
), parts (place, is_there, statement) as (
    select 1, (table fence) is not null, $$
        create table tailcar_outbox.tailcar_fence (never boolean check (false));
        comment on table tailcar_outbox.tailcar_fence is 'Always empty. Inserting nothing makes Citus commit in two phases.'$$
    union all
    -- Default privileges are meant for the service's own tables.
    select 2, (table fence) is not null,
           format('revoke all on tailcar_outbox.tailcar_fence from %s', coalesce(nullif(grantee, 0)::regrole::text, 'public'))
      from pg_default_acl, aclexplode(defaclacl)
     where pg_get_userbyid(grantee) <> current_user
    union all
    -- It accepts no row. This way the trigger works for any writer, and for another node's owner.
    select 3, has_table_privilege('public', (table fence), 'insert'), 'grant insert on tailcar_outbox.tailcar_fence to public'
    union all
    -- Citus copies the table's definition to every worker, also to those that are added later.
    select 4, exists (select from pg_dist_partition where logicalrelid = (table fence)),
           $$select citus_add_local_table_to_metadata('tailcar_outbox.tailcar_fence')$$
    union all
    select 5, to_regproc('tailcar_outbox.tailcar_force_two_phase') is not null, $$
        create function tailcar_outbox.tailcar_force_two_phase() returns trigger language plpgsql
        as 'begin
                -- Without "on conflict", Citus would wait until it could reserve a connection to every node.
                insert into tailcar_outbox.tailcar_fence select true where false on conflict do nothing;
                return null;
            end'$$
    union all
    -- Citus refuses to take over a table whose trigger depends on an extension. A foreign key would otherwise make it do so
    -- with only a notice, and stop every claim.
    select 6,
           exists (select from pg_trigger where tgrelid = name::regclass and tgname = 'tailcar_fence' and tgenabled in ('O', 'A')),
           format('create or replace trigger tailcar_fence after %s on %s '
                  'execute function tailcar_outbox.tailcar_force_two_phase(); '
                  'alter trigger tailcar_fence on %2$s depends on extension plpgsql', events, name)
      from fenced, format('tailcar_outbox.%s', relation) as name
)
select statement from parts where is_there is not true order by place
