-- Which stack runs the outbox, so that the deploy of a second one can be refused and name the first.

alter table tailcar_runner
    add column stacks            text[] not null default '{}',
    add column stacks_changed_at timestamptz;

comment on column tailcar_runner.stacks is
    'The id of the stack that was deployed here, or of each that shares the outbox. Deleting a stack does not remove it.';
comment on column tailcar_runner.stacks_changed_at is 'For some minutes after this, a stack''s first relay may be still to come.';
