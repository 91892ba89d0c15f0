//! Sends the requests of one fetch, several at a time, until a limit is reached.
//!
//! A provider may refuse a whole batch because of one symbol. Its halves are then asked for, and theirs, until that
//! symbol stands alone.

use std::collections::VecDeque;

use futures::StreamExt;
use futures::stream::FuturesUnordered;

use super::ask::{Ask, Outcome, Reply};
use super::intake::{Document, FetchError, Fetched};
use crate::config::InputSource;
use crate::input::error::{InputError, Severity};

/// How many batches are halved before any request has succeeded. If all halves fail too, the cause is no symbol.
const PROBES_MAX: usize = 16;

/// What one request brought: all its pages, or those before the error.
pub(super) struct Sent {
    pub ask: Ask,
    pub name: String,
    pub documents: Vec<Document>,
    pub error: Option<FetchError>,
}

pub(super) async fn send_all<F: Future<Output = Sent>>(
    source: &InputSource,
    asks: Vec<Ask>,
    send: impl Fn(Ask) -> F,
) -> Fetched {
    let planned = asks.len();
    let (mut waiting, mut refused) = (VecDeque::from(asks), Vec::<Ask>::new());
    let (mut running, mut done) = (FuturesUnordered::new(), Vec::new());
    let (mut has_ended, mut has_answer, mut probes) = (false, false, 0);
    loop {
        while !has_ended && running.len() < source.pace.concurrency {
            if waiting.is_empty()
                && (has_answer || probes < PROBES_MAX)
                && let Some(batch) = refused.pop()
            {
                probes += 1;
                waiting.extend(batch.split(batch.instruments.len().div_ceil(2)));
            }
            let Some(ask) = waiting.pop_front() else { break };
            let (number, sending) = (done.len() + running.len(), send(ask));
            running.push(async move { (number, sending.await) });
        }
        // Requests that are under way have been paid for, so they finish even after a limit was reached.
        let Some((number, sent)) = running.next().await else { break };
        has_answer |= sent.error.is_none();
        has_ended |= sent.error.as_ref().is_some_and(FetchError::ends_run);
        if sent.is_refused_batch(source) {
            refused.push(sent.ask.clone());
        }
        done.push((number, sent));
    }
    done.sort_by_key(|(number, _)| *number);
    // With a budget of a few requests there is none left to tell a bad symbol from an outage.
    let suspects_symbols = has_answer || (has_ended && planned <= PROBES_MAX);
    gather(source, done.into_iter().map(|(_, sent)| sent).collect(), suspects_symbols)
}

impl Sent {
    fn is_refused_batch(&self, source: &InputSource) -> bool {
        let is_batch = source.batch_size().is_some() && self.ask.instruments.len() > 1;
        is_batch && matches!(self.error, Some(FetchError::Status(400 | 402..=500, _)))
    }
}

fn gather(source: &InputSource, done: Vec<Sent>, suspects_symbols: bool) -> Fetched {
    let (mut fetched, mut ended_by) = (Fetched::default(), None);
    // A request for symbols is named even if it is the only one: the others may have had nothing to ask.
    let (is_whole_source, mut failures) = (done.len() == 1 && source.batch_size().is_none(), Vec::new());
    fetched.limit = done.iter().filter_map(|sent| sent.error.as_ref()?.limit()).max();
    for sent in done {
        let outcome = match &sent.error {
            None => Some(Outcome::Answered),
            Some(error) if error.is_held_back() && sent.documents.is_empty() => None,
            Some(FetchError::Late(_)) => Some(Outcome::Late),
            Some(_) if suspects_symbols && sent.is_refused_batch(source) => Some(Outcome::Refused),
            Some(_) => Some(Outcome::Failed),
        };
        match sent.error {
            Some(error) if is_whole_source || error.ends_run() => ended_by = ended_by.or(Some(error)),
            Some(error) => failures.push((sent.ask.instruments.len(), sent.name, error)),
            None => {}
        }
        let documents = sent.documents.len();
        fetched.replies.extend(outcome.map(|outcome| Reply { ask: sent.ask, outcome, documents }));
        fetched.documents.extend(sent.documents);
    }
    // Single symbols first: they say more than the batches that they spoiled.
    failures.sort_by_key(|(symbols, ..)| *symbols);
    for (_, name, error) in &failures {
        fetched.fail(source, Some(name), error);
    }
    match ended_by {
        Some(error @ FetchError::Budget(_)) => {
            fetched.errors.push(InputError::of_source(Severity::Noted, &source.name, error.to_string()));
        }
        Some(error) => fetched.fail(source, None, &error),
        None => {}
    }
    fetched
}
