-- Turns and notes name the transaction that wrote them, so that admission can read only what has changed.

-- The rows that exist keep the first default, which needs no rewrite.
alter table tailcar_turn
    add column changed_by xid8        not null default '0',
    add column let_in_at  timestamptz not null default '-infinity';
alter table tailcar_turn alter column changed_by set default pg_current_xact_id();

alter table tailcar_group_note
    add column noted_by xid8 not null default '1',
    add column wake_at  timestamptz;
alter table tailcar_group_note alter column noted_by set default pg_current_xact_id();
