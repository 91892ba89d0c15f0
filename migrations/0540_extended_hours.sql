alter table price_trigger add column extended_hours text;
alter table price_trigger
    add constraint price_trigger_extended_hours_are_known check (extended_hours in ('BEFORE_OPEN', 'AFTER_CLOSE')) not valid;
comment on column price_trigger.extended_hours is
    'Null for a move in the session. The bars of other moves are stored under the dataset''s name with the ending .extended.';

comment on table model_failure is
    'Why the last call of a language model was of no use, for the pages. Its next usable response removes the row. The row (webhook) says the same of the webhook.';
