-- Rewrites the comments on the market's tables and columns that were unclear at a first reading.

comment on table backfilled_window is
    'Each row marks a window to which a backfill may have added bars. Those bars have from_backfill set.';

comment on table bar_coverage is
    'Each row tracks which minutes of one instrument the collector still has to request from one source of bars.';
comment on column bar_coverage.gaps is
    'The minutes that have no bar, unless this source has shown that nothing was traded in them. The collector records a gap '
    'before it opens the window, and removes the gap after the bar is committed, so that a crash hides none.';
comment on column bar_coverage.since is
    'When the instrument joined the dataset. Scheduled runs do not try to fill gaps from before that time, and such gaps do '
    'not count against the dataset.';
comment on column bar_coverage.asked_at is
    'The minute of the last scheduled request. The instruments that have waited longest are requested first.';
comment on column bar_coverage.checked_at is
    'The minute of the last request that went back over all minutes that were still missing or could still be corrected.';
comment on column bar_coverage.final_until is
    'Bars before this time count as final: they were compared with the source again when they were at least an hour old.';
comment on column bar_coverage.batch_max is
    'The largest number of symbols that the next request for this instrument may contain, or null for no extra limit. Each '
    'refused request halves it, until the symbol that causes the refusal is requested alone.';

comment on table explanation is
    'Each row says what may have caused one trigger. It is deleted when that trigger is withdrawn or replaced.';

comment on table model_answer is
    'Each row is a request to a language model, with its response, so that the same request is not paid for twice. The row is '
    'inserted before the call, and deleted if no response comes.';
comment on column model_answer.digest is
    'A hash of the id of the model, the instructions and the text, which together identify the request.';
comment on column model_answer.answer is
    'The response as the model gave it, before any validation. It is empty if the response was cut off, and null while the '
    'call is in progress.';

comment on table model_failure is
    'Each row says why the last call of a language model gave no usable response, so that the pages can show it. The next '
    'usable response deletes the row. Failures of the webhook are stored here too, under the name (webhook).';

comment on table news_finding is
    'Each row is an event that a passage of a news item reports about a symbol, such as earnings or a lawsuit.';

comment on table news_item is
    'Each row points to the newest revision of a news item that has been extracted. Only that revision counts in the '
    'statistics.';
comment on column news_item.sequence is
    'A copy of news_revision.sequence, which orders revisions by their arrival. It keeps a late extraction of an older text '
    'from replacing a newer one.';

comment on table news_revision is
    'Each row is one version of the text of a news item, as it was collected. It is inserted in the same transaction as the '
    'job that extracts it.';
comment on column news_revision.item_id is
    'The id of the news item. It does not depend on the feed, so an item that appears in two feeds is stored once.';
comment on column news_revision.published_at is
    'The time of publication that the feed gives, or the time of collection if it gives none.';
comment on column news_revision.artifact_key is
    'The S3 object that contains the text, starting at artifact_offset. Each run of the collector writes all its new texts '
    'into one object.';
comment on column news_revision.own_id is
    'A hash of the link and the guid of the item. It distinguishes an edit of this item from another item with the same link. '
    'It is null if the item lacks a link, a guid or a date, or if an earlier release wrote the row.';

comment on table price_bar is
    'Each row is the bar of one symbol for one minute, after all corrections so far. Its numbers have exactly the digits that '
    'the source gave.';
comment on column price_bar.corrections is
    'How often a source has corrected the values of this bar.';
comment on column price_bar.from_backfill is
    'True if a backfill added this bar to a window that was otherwise collected live. Triggers ignore such bars, as they '
    'ignore windows that were wholly backfilled.';

comment on table price_checkpoint is
    'Each row saves the state of the trigger rules for one trading day, so that the next price job can continue from it. It '
    'is only a cache: without it, that job computes the day again from the open.';
comment on column price_checkpoint.fingerprint is
    'A hash of the trigger rules and of the format of the column state. A job ignores a checkpoint whose fingerprint differs '
    'from its own.';

comment on table price_checkpoint_window is
    'Each row holds the closing prices of one window, as the checkpoint last saw them. Comparing them with the current bars '
    'shows which symbols a correction has changed.';

comment on column price_trigger.revision is
    'This number rises when the trigger is replaced, or returns after a withdrawal. Each explain job is for one revision.';
comment on column price_trigger.context_revision is
    'The revision for which the column context was written. Earlier releases leave both columns as they are, so context may '
    'be out of date.';
comment on column price_trigger.announced is
    'True if the last integration event about the trigger was an explanation, and false if it was a withdrawal or there was '
    'none.';
comment on column price_trigger.notified is
    'What the last notice about the trigger reported: the move, its cause or its withdrawal. It is null if no notice was '
    'enqueued.';
comment on column price_trigger.choice is
    'How often a language model was asked to choose the cause of the move, and its last response. The value is kept across '
    'revisions, and is null before the first request.';
comment on column price_trigger.extended_hours is
    'Whether the move happened before the open or after the close, or null if it happened in the regular session. Bars of '
    'extended hours are stored under the name of the dataset followed by .extended.';

comment on table source_status is
    'Each row describes the last scheduled fetch from one source of bars or news.';
comment on column source_status.newest_at is
    'The time of the newest bar or news item from this source. If it has delivered none yet, this is the time from which one '
    'was expected.';
comment on column source_status.next_batch is
    'A news source that takes its symbols in batches may reach a limit before all are requested. This counter says with which '
    'batch the next fetch begins. It runs on through several passes over all symbols, since some passes look further back '
    'than others.';

comment on view scanned_window is
    'This view lists the windows from which triggers are computed. A window is listed if at least one of its bars was '
    'collected live, and not by a backfill.';
