-- Workers stand by while a stack's relay runs.

alter table lane add column relayed_at timestamptz;
