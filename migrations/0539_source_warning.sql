alter table source_status add column warning text;
comment on column source_status.warning is 'Why news may be missing even without a failure. The pages show it, and no alarm fires.';
comment on column source_status.next_batch is
    'For news: the request with which the next fetch begins. It is counted through several rounds of all symbols, which reach back differently far.';
