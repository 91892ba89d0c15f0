//! The pipeline's jobs, run by the consumer engine on PostgreSQL. The rows must match the input whatever the
//! order and number of runs, and whatever is corrected meanwhile. Also the inputs that need a server or real data.

#![allow(clippy::unwrap_used, reason = "a fixture that fails is a failed test")]

mod chat;
mod choice;
mod events;
mod explain;
mod extended;
mod halts;
mod layout;
mod model;
mod news;
mod notify;
mod pages;
mod pipeline;
mod price;
mod probe;
mod removed_symbols;
mod s3_source;
mod samples;
mod split;
mod together;

mod long {
    mod jobs_cost;
    mod local;
    mod pages_cost;
    mod warnings;
}
