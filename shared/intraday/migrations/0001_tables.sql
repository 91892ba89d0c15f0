-- The market's tables: bars, news, triggers and explanations. schema/market has them with comments.
--
-- Everything that a job writes has a natural key. So repeated work writes nothing twice, even long after the job's row is removed.
--
-- Each release of 0.1 installed some of this together with the outbox, so every statement skips what is already there.

create table if not exists trading_session (
    dataset      text collate "C" not null,
    session_date date not null,

    constraint trading_session_pkey primary key (dataset, session_date)
);

create table if not exists price_bar (
    dataset      text collate "C" not null,
    symbol       text collate "C" not null,
    window_start timestamptz not null,
    open         numeric     not null,
    high         numeric     not null,
    low          numeric     not null,
    close        numeric     not null,
    volume       numeric     not null,

    constraint price_bar_pkey primary key (dataset, window_start, symbol),
    constraint price_bar_window_fkey
        foreign key (dataset, window_start) references tailcar_outbox.collection_window (dataset, window_start),
    constraint price_bar_symbol_not_empty check (symbol <> ''),
    constraint price_bar_prices_positive check (low > 0),
    constraint price_bar_low_is_lowest check (low <= open and low <= close),
    constraint price_bar_high_is_highest check (high >= open and high >= close),
    constraint price_bar_volume_not_negative check (volume >= 0)
);

create table if not exists news_revision (
    item_id         text        not null,
    revision        text        not null,
    dataset         text collate "C" not null,
    feed            text        not null,
    title           text        not null,
    link            text,
    published_at    timestamptz not null,
    artifact_key    text collate "C" not null,
    artifact_offset bigint      not null,
    artifact_length bigint      not null,
    artifact_state  text collate "C" generated always as ('REFERENCED') stored,
    sequence        bigint      not null generated always as identity,
    collected_at    timestamptz not null default clock_timestamp(),

    constraint news_revision_pkey primary key (item_id, revision),
    constraint news_revision_item_is_hex check (octet_length(item_id) = 64 and item_id !~ '[^0-9a-f]'),
    constraint news_revision_is_hex check (octet_length(revision) = 64 and revision !~ '[^0-9a-f]'),
    constraint news_revision_artifact_part_in_range check (artifact_offset >= 0 and artifact_length > 0),
    constraint news_revision_artifact_fkey
        foreign key (artifact_key, artifact_state) references tailcar_outbox.artifact (key, state)
);

-- For the news of a few hours, however many there are in total.
create index if not exists news_revision_by_publication on news_revision (published_at);
-- To find a text that a feed repeats as another item.
create index if not exists news_revision_by_text on news_revision (revision);

create table if not exists news_item (
    item_id      text        not null,
    revision     text        not null,
    sequence     bigint      not null,
    title        text        not null,
    link         text,
    published_at timestamptz not null,
    extracted_at timestamptz not null default clock_timestamp(),

    constraint news_item_pkey primary key (item_id),
    constraint news_item_revision_fkey foreign key (item_id, revision) references news_revision (item_id, revision)
);

create table if not exists news_segment (
    item_id       text    not null,
    revision      text    not null,
    segment_index integer not null,
    body          text    not null,

    constraint news_segment_pkey primary key (item_id, revision, segment_index),
    constraint news_segment_revision_fkey
        foreign key (item_id, revision) references news_revision (item_id, revision),
    constraint news_segment_index_not_negative check (segment_index >= 0)
);

create table if not exists news_finding (
    item_id       text    not null,
    revision      text    not null,
    segment_index integer not null,
    finding_index integer not null,
    symbol        text collate "C" not null,
    event_kind    text    not null,
    confidence    numeric not null,
    matched       text    not null,

    constraint news_finding_pkey primary key (item_id, revision, segment_index, finding_index),
    constraint news_finding_segment_fkey foreign key (item_id, revision, segment_index)
        references news_segment (item_id, revision, segment_index),
    constraint news_finding_index_not_negative check (finding_index >= 0),
    constraint news_finding_confidence_in_range check (confidence between 0 and 1)
);
create index if not exists news_finding_by_symbol on news_finding (symbol, item_id, revision);

create table if not exists model_answer (
    digest   text collate "C" not null,
    asked_at timestamptz not null default now(),
    answer   text,

    constraint model_answer_pkey primary key (digest),
    constraint model_answer_digest_is_hex check (octet_length(digest) = 64 and digest !~ '[^0-9a-f]')
);
-- For the number of texts of a day.
create index if not exists model_answer_by_time on model_answer (asked_at);

create table if not exists mention_bucket (
    symbol       text collate "C" not null,
    bucket_start timestamptz not null,
    mentions     integer     not null,

    constraint mention_bucket_pkey primary key (symbol, bucket_start),
    constraint mention_bucket_mentions_not_negative check (mentions >= 0)
);

create table if not exists price_trigger (
    dataset                 text collate "C" not null,
    symbol                  text collate "C" not null,
    rule                    text        not null,
    direction               text        not null,
    window_start            timestamptz not null,
    session_date            date        not null,
    revision                integer     not null default 1,
    reference_window        timestamptz not null,
    reference_close         numeric     not null,
    close                   numeric     not null,
    move                    numeric     not null,
    cause_window_start      timestamptz not null,
    cause_window_generation integer     not null,
    withdrawn_at            timestamptz,
    created_at              timestamptz not null default clock_timestamp(),

    constraint price_trigger_pkey primary key (dataset, symbol, rule, direction, window_start),
    constraint price_trigger_rule_is_known check (rule in ('THIRTY_MINUTES', 'SESSION_OPEN')),
    constraint price_trigger_direction_is_known check (direction in ('UP', 'DOWN')),
    constraint price_trigger_direction_matches_move check ((direction = 'UP') = (move > 0)),
    constraint price_trigger_revision_positive check (revision >= 1),
    constraint price_trigger_reference_is_earlier check (reference_window < window_start),
    constraint price_trigger_prices_positive check (reference_close > 0 and close > 0),
    constraint price_trigger_session_fkey
        foreign key (dataset, session_date) references trading_session (dataset, session_date)
);

create table if not exists explanation (
    dataset          text collate "C" not null,
    symbol           text collate "C" not null,
    rule             text        not null,
    direction        text        not null,
    window_start     timestamptz not null,
    trigger_revision integer     not null,
    verdict          text        not null,
    body             text        not null,
    evidence         jsonb       not null,
    written_at       timestamptz not null default clock_timestamp(),

    constraint explanation_pkey primary key (dataset, symbol, rule, direction, window_start),
    constraint explanation_trigger_fkey foreign key (dataset, symbol, rule, direction, window_start)
        references price_trigger (dataset, symbol, rule, direction, window_start),
    constraint explanation_verdict_is_known check (verdict in ('NEWS', 'MARKET_MOVE', 'NO_CAUSE_FOUND'))
);

-- The foreign key includes the artifact's state, so each change of that state looks for the texts that refer to it.
create index if not exists news_revision_by_artifact on news_revision (artifact_key);

-- Each row is updated once a minute. Half-empty pages keep those updates HOT.
create table if not exists bar_coverage (
    dataset     text collate "C" not null,
    symbol      text collate "C" not null,
    source      text collate "C" not null,
    gaps        tstzmultirange not null default '{}',
    since       timestamptz    not null default '-infinity',
    asked_at    timestamptz,
    checked_at  timestamptz,
    final_until timestamptz,
    batch_max   integer,

    constraint bar_coverage_pkey primary key (dataset, symbol, source),
    constraint bar_coverage_batch_max_positive check (batch_max > 0)
) with (fillfactor = 45);

create table if not exists source_status (
    dataset    text collate "C" not null,
    source     text collate "C" not null,
    asked_at   timestamptz not null,
    newest_at  timestamptz not null,
    failure    text,
    next_batch integer     not null,

    constraint source_status_pkey primary key (dataset, source)
);

alter table price_bar
    add column if not exists corrections smallint not null default 0,
    add column if not exists source_rank smallint;

alter table price_bar add column if not exists volume_missing boolean not null default false;

create table if not exists price_checkpoint (
    dataset      text collate "C" not null,
    session_date date  not null,
    fingerprint  text  not null,
    state        bytea not null,

    constraint price_checkpoint_pkey primary key (dataset, session_date),
    constraint price_checkpoint_session_fkey
        foreign key (dataset, session_date) references trading_session (dataset, session_date) on delete cascade
);

create table if not exists price_checkpoint_window (
    dataset      text collate "C" not null,
    session_date date        not null,
    window_start timestamptz not null,
    generation   integer     not null,
    closes       json        not null,

    constraint price_checkpoint_window_pkey primary key (dataset, session_date, window_start),
    constraint price_checkpoint_window_fkey foreign key (dataset, session_date)
        references price_checkpoint (dataset, session_date) on delete cascade deferrable initially deferred
);

create table if not exists backfilled_window (
    dataset       text collate "C" not null,
    window_start  timestamptz not null,
    backfilled_at timestamptz not null default now(),

    constraint backfilled_window_pkey primary key (dataset, window_start)
);

-- The new check is wider than the old one, so no row has to be read.
alter table price_trigger
    drop constraint price_trigger_rule_is_known,
    add constraint price_trigger_rule_is_known check (rule in ('THIRTY_MINUTES', 'SESSION_OPEN', 'PREVIOUS_CLOSE')) not valid,
    add column if not exists context          jsonb,
    add column if not exists context_revision integer,
    add column if not exists event_count      integer not null default 0,
    add column if not exists announced        boolean not null default false;

-- The condition holds for every row, but only statements that name a session imply it. Without it, a planner with outdated
-- statistics looks up one trigger here instead of in the primary key, and reads all triggers of the minute each time.
create index if not exists price_trigger_in_session on price_trigger (dataset, session_date, window_start)
    where session_date is not null;

-- Replaced by price_trigger_in_session.
drop index if exists price_trigger_by_session;

alter table news_finding add column if not exists read_by text;

alter table price_bar add column if not exists from_backfill boolean not null default false;

create or replace view scanned_window as
select dataset, window_start, session_date, generation, bar_count
  from tailcar_outbox.collection_window as win
 where bar_count > 0
   and not backfilled
   and not exists (select
                     from backfilled_window as filled
                    where (filled.dataset, filled.window_start) = (win.dataset, win.window_start)
                      and not exists (select
                                        from price_bar as bar
                                       where (bar.dataset, bar.window_start) = (filled.dataset, filled.window_start)
                                         and not from_backfill
                                      offset 0)
                   offset 0);

alter table news_revision add column if not exists sender text;

alter table news_revision add column if not exists tags text[] not null default '{}';

alter table price_trigger
    add column if not exists notice_count integer not null default 0,
    add column if not exists notified text,
    drop constraint if exists price_trigger_notified_is_known,
    add constraint price_trigger_notified_is_known check (notified in ('MOVE', 'CAUSE', 'WITHDRAWAL')) not valid;

alter table price_trigger add column if not exists choice jsonb;

alter table news_revision add column if not exists own_id text;

create table if not exists model_failure (
    model     text collate "C" not null,
    failed_at timestamptz not null default now(),
    failure   text        not null,

    constraint model_failure_pkey primary key (model)
);

alter table source_status add column if not exists warning text;

alter table price_trigger add column if not exists extended_hours text;
alter table price_trigger
    drop constraint if exists price_trigger_extended_hours_are_known,
    add constraint price_trigger_extended_hours_are_known check (extended_hours in ('BEFORE_OPEN', 'AFTER_CLOSE')) not valid;
