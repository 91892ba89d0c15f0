alter table news_revision add column tags text[] not null default '{}';
comment on column news_revision.tags is 'The tickers that its provider sent. Empty if an earlier release wrote the row.';
