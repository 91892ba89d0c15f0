-- Which stack runs the outbox, so that the deploy of a second one can be refused and name the first.

alter table tailcar_runner
    add column stacks            text[] not null default '{}',
    add column stacks_changed_at timestamptz;
