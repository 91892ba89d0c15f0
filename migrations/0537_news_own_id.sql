alter table news_revision add column own_id text;
comment on column news_revision.own_id is
    'Digest of its link and guid, which tells an edit from another item with that link. Null if it lacks a link, a guid or a date, or if an earlier release wrote the row.';
