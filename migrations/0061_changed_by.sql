-- Turns and notes name the transaction that wrote them, so that admission can read only what has changed.

-- Writers lock these two tables in this order. The rows that exist keep the first default, which needs no rewrite.
alter table tailcar_turn
    add column changed_by xid8        not null default '0',
    add column let_in_at  timestamptz not null default '-infinity';
alter table tailcar_turn alter column changed_by set default pg_current_xact_id();
comment on column tailcar_turn.changed_by is
    'The transaction that last gave it a state or a time. A statement that does so must set this, or a bookmark would hide the '
    'turn.';
comment on column tailcar_turn.let_in_at is 'When it was last admitted.';

alter table tailcar_group_note
    add column noted_by xid8 not null default '1',
    add column wake_at  timestamptz;
alter table tailcar_group_note alter column noted_by set default pg_current_xact_id();
comment on column tailcar_group_note.noted_by is
    'The transaction that wrote it. Unlike note_id, this tells which notes may have committed after a snapshot.';
comment on column tailcar_group_note.wake_at is 'The new wake_at of the turn, which may lie before the destination''s bookmark.';
