alter table price_trigger add column choice jsonb;
comment on column price_trigger.choice is
    'How often a model was asked for the cause, and its last answer. It outlasts revisions; null before the first question.';
