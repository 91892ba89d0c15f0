//! News that were read, with what they say about symbols, and how often a symbol is mentioned.

use axum::response::Response;
use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use sqlx::types::Json;
use tailcar::api::Problem;
use tailcar::fault::FaultPoint;
use utoipa::{IntoParams, ToSchema};

use super::answer::{Answer, Entry, Needs};
use super::asked::{Asked, Position, Span, Wanted};

#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct NewsFilter {
    /// Only items that mention it.
    pub symbol: Option<String>,
}

/// The newest text of an item that was read.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct NewsItem {
    pub item_id: String,
    pub published_at: DateTime<Utc>,
    /// The feed gave only a date, or none. `published_at` is then a midnight, or the time of collection.
    pub time_unknown: bool,
    pub title: String,
    pub link: Option<String>,
    /// The source that had it first.
    pub feed: String,
    #[schema(value_type = Vec<Mention>)]
    pub mentions: Json<Vec<Mention>>,
}

/// What a passage of the text says about a symbol.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Mention {
    pub symbol: String,
    pub event_kind: String,
    /// From 0 to 1.
    pub confidence: Decimal,
    /// The words that it is based on.
    pub matched: String,
    /// `rules`, or the id of a language model. Null if an earlier release read the text.
    pub read_by: Option<String>,
}

impl Entry for NewsItem {
    fn position(&self) -> Position {
        Position { at: self.published_at, key: self.item_id.clone() }
    }
}

/// News by time of publication.
#[utoipa::path(get, path = "/v1/news", tag = "market", params(Span, NewsFilter), responses((status = 200, body = Answer<NewsItem>)))]
pub async fn list(asked: Asked<NewsFilter>) -> Result<Response, Problem> {
    asked.answer(Needs::NoBars, read(&asked.db, &asked.wanted)).await
}

pub async fn read(db: &PgPool, wanted: &Wanted<NewsFilter>) -> Result<Vec<NewsItem>, sqlx::Error> {
    sqlx::query_as!(
        NewsItem,
        r#"
        -- pages::news::read
        select item_id, text.published_at, not has_time as "time_unknown!", text.title, text.link, feed,
               mentions as "mentions!: Json<Vec<Mention>>"
          from news_revision as text
          join news_item using (item_id, revision)
         cross join lateral (select coalesce(jsonb_agg(jsonb_build_object('symbol', symbol, 'event_kind', event_kind,
                                                                          'confidence', confidence::text, 'matched', matched,
                                                                          'read_by', read_by)
                                                       order by segment_index, finding_index), '[]') as mentions,
                                    coalesce(bool_or(symbol = $5), false) as is_about
                               from news_finding
                              where news_finding.item_id = text.item_id and news_finding.revision = text.revision) as said
         where text.dataset = $1
           and (text.published_at, item_id) > ($2, $3)
           and text.published_at < $4
           -- Most texts are left out by their hour, before anything else of them is read.
           and ($5::text is null or is_about and date_trunc('hour', text.published_at, 'UTC') in
                                                 (select bucket_start from mention_bucket where symbol = $5))
         order by text.published_at, item_id
         limit $6
        "#,
        wanted.dataset,
        wanted.after.at,
        wanted.after.key,
        wanted.to,
        wanted.filter.symbol,
        wanted.count,
    )
    .fetch_all(db)
    .fault_point("pages::news::read")
    .await
}

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct SymbolFilter {
    pub symbol: String,
}

/// How many items that were published in an hour mention a symbol.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Mentions {
    pub hour: DateTime<Utc>,
    pub mentions: i32,
}

impl Entry for Mentions {
    fn position(&self) -> Position {
        Position { at: self.hour, key: String::new() }
    }
}

/// How often a symbol is mentioned, by hour. Hours without a mention are left out.
#[utoipa::path(get, path = "/v1/mentions", tag = "market", params(Span, SymbolFilter), responses((status = 200, body = Answer<Mentions>)))]
pub async fn mentions(asked: Asked<SymbolFilter>) -> Result<Response, Problem> {
    let Wanted { filter, after, to, count, .. } = &asked.wanted;
    let read = sqlx::query_as!(
        Mentions,
        r#"
        -- pages::news::mentions
        select bucket_start as hour, mentions
          from mention_bucket
         where symbol = $1 and bucket_start > $2 and bucket_start < $3 and mentions > 0
         order by bucket_start
         limit $4
        "#,
        filter.symbol,
        after.at,
        to,
        count,
    )
    .fetch_all(&asked.db);
    asked.answer(Needs::NoBars, read.fault_point("pages::news::mentions")).await
}
