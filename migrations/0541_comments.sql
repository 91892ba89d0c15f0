-- Rewrites the comments on the market's tables and columns that were unclear at a first reading.

comment on table backfilled_window is
    'A backfill loads past prices, and enqueues no jobs for them. Each row marks a window (one minute, see collection_window) '
    'that was collected live, and to which a backfill later added rows in price_bar. Those bars have from_backfill set, and '
    'are ignored in the search for large price moves. The mark tells scanned_window which windows it has to check for them.';

comment on table bar_coverage is
    'Each row tracks which minutes of prices the collector still has to request for one instrument, such as a stock, from one '
    'source. The prices of one minute are called a bar (see price_bar).';
comment on column bar_coverage.gaps is
    'The minutes for which a bar is still missing. A minute is no gap if this source has shown that nothing was traded in it. '
    'The collector records a gap before it inserts the minute''s row in collection_window, and removes the gap only after the '
    'bar is committed. So a crash can cause a needless request, but cannot hide a missing bar.';
comment on column bar_coverage.since is
    'The time from which this source is expected to have bars for the instrument. It is set to an hour before the collector '
    'first saw the instrument. Scheduled runs ignore earlier gaps, so they neither request those minutes nor report them as '
    'missing.';
comment on column bar_coverage.asked_at is
    'The minute in which a scheduled run last requested this instrument from this source. The instruments that have waited '
    'longest are requested first.';
comment on column bar_coverage.checked_at is
    'The last minute in which a scheduled run requested all of this instrument''s unsettled minutes, and not only the newest. '
    'A minute is unsettled if it is in gaps, or if the source could still correct its bar (see final_until).';
comment on column bar_coverage.final_until is
    'Bars before this time count as final: they were compared with the source again when they were at least an hour old.';
comment on column bar_coverage.batch_max is
    'The largest number of symbols that the next request for this instrument may contain, or null for no extra limit. Each '
    'refused request halves it, until the symbol that causes the refusal is requested alone.';

comment on table explanation is
    'Each row says what may have caused one large price move, which is a row in price_trigger. The explanation is deleted '
    'when corrected prices change that move, or show that there was none.';
comment on column explanation.body is
    'The explanation as people read it. It cites the evidence for the cause, or says that no cause was found.';

comment on table mention_bucket is
    'Each row counts the news items that mention one symbol and were published in the hour that begins at bucket_start. An '
    'item that was edited counts only once, with the version that news_item points to.';

comment on table model_answer is
    'Each row is a request to a language model, with its response, so that the same request is not paid for twice. The row is '
    'inserted before the call, and deleted if no response comes.';
comment on column model_answer.digest is
    'A hash of the id of the model, the instructions and the text, which together identify the request.';
comment on column model_answer.answer is
    'The response as the model gave it, before any validation. It is empty if the response was cut off, and null while the '
    'call is in progress.';

comment on table model_failure is
    'Each row says why the last call of a language model gave no usable response, so that the market''s web pages can show '
    'it. The next usable response deletes the row. A failed call of the webhook that tells people of price moves is stored '
    'here too, with "(webhook)" in the column model.';

comment on table news_finding is
    'Each row records what one passage of a news item (see news_segment) says about one symbol. That is either an event, such '
    'as earnings or a lawsuit, or a mere mention.';
comment on column news_finding.read_by is
    'What made this finding: "rules" for the built-in matching of names and keywords, or else the id of a language model. It '
    'is null if an earlier release wrote the row.';

comment on table news_item is
    'A news item gets a new row in news_revision each time its text is edited, and a job then searches that text for symbols '
    'and events. Each row here points to the newest revision of one item that such a job has processed. Only that revision '
    'counts in mention_bucket.';
comment on column news_item.sequence is
    'A copy of news_revision.sequence, which orders revisions by their arrival. Jobs can finish in any order, so a job '
    'compares this number to avoid replacing a newer revision with an older one.';

comment on table news_revision is
    'Each row is one version of the text of a news item, as it was collected. The same transaction enqueues the job that '
    'splits the text into passages (news_segment) and searches them for symbols and events (news_finding).';
comment on column news_revision.item_id is
    'The id of the news item. It does not depend on the feed, so an item that appears in two feeds is stored once.';
comment on column news_revision.revision is
    'The id of this version of the item. For the first version it is a hash of the text. After an edit it is a hash of the '
    'text''s hash and the previous revision, so that a text which is changed back still gets a new revision.';
comment on column news_revision.published_at is
    'The time of publication that the feed gives, or the time of collection if it gives none.';
comment on column news_revision.artifact_key is
    'The S3 object that contains the text, starting at artifact_offset. Each run of the collector writes all its new texts '
    'into one object.';
comment on column news_revision.sender is
    'The IAM user or role that submitted the item through POST /v1/news. Other senders may not revise the item. It is null if '
    'the collector fetched the item from a feed, or if an earlier release wrote the row.';
comment on column news_revision.tags is
    'The ticker symbols with which the news provider tagged the item. The array is empty if it sent none, or if an earlier '
    'release wrote the row.';
comment on column news_revision.own_id is
    'A hash of the item''s link and its guid, which is the id that the feed gives it. Different items can share a link, such '
    'as a company''s page, and this value tells such an item from an edit of this one. It is null if the item lacks a link, a '
    'guid or a date, if the guid only repeats the link, or if an earlier release wrote the row.';

comment on table news_segment is
    'Each row is one passage of a news item''s text (see news_revision): its title, or a few sentences. Passages are searched '
    'for symbols and events, and are kept short so that an event is matched with a symbol near it.';

comment on table price_bar is
    'Each row is a bar: the opening, highest, lowest and closing price and the traded volume of one symbol in one minute. A '
    'correction overwrites the row. The numbers have exactly the digits that the source gave.';
comment on column price_bar.corrections is
    'How often a source has corrected the values of this bar.';
comment on column price_bar.source_rank is
    'Which source delivered this bar, as its position in the dataset''s configured list of sources, counted from 0. If '
    'several sources have the bar, the last in that list wins. It is null if the source is unknown.';
comment on column price_bar.volume_missing is
    'True if the source gave no volume, as for an index or a currency pair. The column volume is then 0.';
comment on column price_bar.from_backfill is
    'True if a backfill, which loads past prices, added this bar to a minute that was otherwise collected live. The search '
    'for large price moves (see price_trigger) ignores all backfilled bars, because a backfill enqueues no job that would '
    'compute the moves again. If the whole minute was backfilled, collection_window.backfilled says so instead.';

comment on table price_checkpoint is
    'Each new minute of prices gets a job that searches the trading day for large moves (see price_trigger). Each row saves '
    'how far that search has got for one dataset and day, so that the next job can continue from there. It is only a cache: '
    'without it, the job searches the day again from the open.';
comment on column price_checkpoint.fingerprint is
    'A hash of the settings that decide what counts as a large price move, and of the format of the column state. A job that '
    'computes a different hash discards the checkpoint, and searches the day again from the open.';

comment on table price_checkpoint_window is
    'Each row holds the closing prices of one minute, as they were when the day''s row in price_checkpoint was computed from '
    'them. After a correction, a job compares them with price_bar to find the symbols that it has to search again for large '
    'moves.';

comment on table price_trigger is
    'Each row is a price trigger: a move of a stock, or of the whole market, that is large enough to need an explanation. It '
    'has nothing to do with database triggers. Price triggers are computed only from the committed rows of price_bar. If '
    'corrected prices no longer show the move, the row is not deleted, but is withdrawn by setting withdrawn_at.';
comment on column price_trigger.revision is
    'This number rises when a correction changes the prices of the move, or brings the move back after it was withdrawn. A '
    'job that explains the move names one revision, so that it cannot store an explanation of outdated prices.';
comment on column price_trigger.cause_window_start is
    'This column and cause_window_generation name the minute of prices (see collection_window) whose job wrote the current '
    'revision of this row. That can be another minute than the move''s own, for example after a correction. Both values go '
    'into the id of the first job that explains the revision.';
comment on column price_trigger.context is
    'Further facts for the job that explains the move, such as the threshold that the move crossed, and how the other symbols '
    'moved in the same time. When they change, the explanation is revised.';
comment on column price_trigger.context_revision is
    'The value that revision had when the column context was written. Earlier releases raise revision without updating '
    'context, so context is ignored unless the two numbers are equal.';
comment on column price_trigger.event_count is
    'How many integration events have been published about this price move. Each event carries the new count as its sequence, '
    'so that a receiver can tell which is the newest.';
comment on column price_trigger.announced is
    'True if the last integration event about this price move was an explanation, and false if it was a withdrawal or there '
    'was none. A withdrawal is published only if this is true, since other services have nothing to take back otherwise.';
comment on column price_trigger.notice_count is
    'How many notices have been enqueued about this price move. A notice is a message to people, for example through a '
    'webhook. The count numbers the notices, so that they are sent in order.';
comment on column price_trigger.notified is
    'What the last notice (a message to people) about this price move reported: the MOVE itself, its CAUSE or its WITHDRAWAL. '
    'This keeps people from being told the same thing twice. It is null if no notice was enqueued.';
comment on column price_trigger.choice is
    'A language model can be asked to choose the cause of the move from news headlines. This records how often and when it '
    'was asked, so that the calls can be limited, and its last response. The value is kept when revision rises, and is null '
    'before the first request.';
comment on column price_trigger.extended_hours is
    'BEFORE_OPEN or AFTER_CLOSE if the move happened outside the exchange''s regular trading hours, and otherwise null. The '
    'prices of those hours are stored in price_bar as a separate dataset, whose name is that of this one followed by '
    '".extended".';

comment on table source_status is
    'Each row describes the last scheduled fetch from one source of bars or news.';
comment on column source_status.newest_at is
    'The time of the newest bar or news item from this source. If it has delivered none yet, this is the time from which one '
    'was expected.';
comment on column source_status.failure is
    'Why the last fetch failed, wholly or in part, or null if it succeeded.';
comment on column source_status.next_batch is
    'Some news sources are asked about a batch of symbols at a time, and a limit can end a fetch before all batches were '
    'requested. This counter says with which batch the next fetch begins. It does not start again at 0 after each pass over '
    'the symbols, because it also tells which pass this is: some passes look further back, to find items that were listed '
    'late.';
comment on column source_status.warning is
    'Why news may be missing although the fetch did not fail, for example because the source had more pages than could be '
    'requested. The market''s web pages show this text, and it fires no alarm.';

comment on table trading_session is
    'Each row is one trading day of one dataset. A job locks the row while it computes that day''s large price moves (see '
    'price_trigger), so that two jobs never do so at once.';

comment on view scanned_window is
    'This view lists the windows (minutes of prices, see collection_window) that are searched for large price moves (see '
    'price_trigger). A window is listed if at least one of its rows in price_bar was collected live, and was not loaded later '
    'by a backfill.';
