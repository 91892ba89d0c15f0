-- A worker can now send integration events, for which it leases their lanes as a relay does.

alter table lane add column worker_token uuid;
