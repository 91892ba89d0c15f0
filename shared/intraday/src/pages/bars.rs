//! Bars of one symbol, summed up by time.

use axum::response::Response;
use chrono::{DateTime, Utc};
use rust_decimal::Decimal;
use serde::{Deserialize, Serialize};
use sqlx::PgPool;
use tailcar::api::Problem;
use tailcar::fault::FaultPoint;
use utoipa::{IntoParams, ToSchema};

use super::answer::{Answer, Entry, Needs};
use super::asked::{Asked, Position, Span, Wanted};

#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct BarFilter {
    pub symbol: String,
    /// The time that one entry stands for. `1d` is a trading day; the others are counted in UTC.
    #[serde(default)]
    #[param(inline, required = false)]
    pub bucket: Bucket,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, ToSchema)]
pub enum Bucket {
    #[default]
    #[serde(rename = "1m")]
    Minute,
    #[serde(rename = "5m")]
    FiveMinutes,
    #[serde(rename = "15m")]
    Quarter,
    #[serde(rename = "1h")]
    Hour,
    #[serde(rename = "1d")]
    Session,
}

impl Bucket {
    /// `None` for a session.
    fn minutes(self) -> Option<i32> {
        match self {
            Self::Minute => Some(1),
            Self::FiveMinutes => Some(5),
            Self::Quarter => Some(15),
            Self::Hour => Some(60),
            Self::Session => None,
        }
    }
}

/// The bars of one symbol in one bucket.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct Bars {
    /// The bucket's start; for a trading day its date at 00:00 UTC.
    pub start: DateTime<Utc>,
    /// The minute of the last bar in it.
    pub last: DateTime<Utc>,
    /// How many minutes had a bar.
    pub bars: i64,
    pub open: Decimal,
    pub high: Decimal,
    pub low: Decimal,
    pub close: Decimal,
    pub volume: Decimal,
    /// The source gave no volume for one of the bars, which then counts as 0.
    pub volume_missing: bool,
    /// The average of the closes.
    pub mean: Decimal,
    /// The standard deviation of the closes; null for a single one.
    pub deviation: Option<Decimal>,
}

impl Entry for Bars {
    fn position(&self) -> Position {
        Position { at: self.last, key: String::new() }
    }
}

/// Bars of a symbol with their statistics, by time bucket.
#[utoipa::path(get, path = "/v1/bars", tag = "market", params(Span, BarFilter), responses((status = 200, body = Answer<Bars>)))]
pub async fn list(asked: Asked<BarFilter>) -> Result<Response, Problem> {
    asked.answer(Needs::Bars(Some(&asked.wanted.filter.symbol)), read(&asked.db, &asked.wanted)).await
}

pub async fn read(db: &PgPool, wanted: &Wanted<BarFilter>) -> Result<Vec<Bars>, sqlx::Error> {
    let minutes = wanted.filter.bucket.minutes();
    // A day in which the clocks are set back has 25 hours.
    let minutes_max = wanted.count * i64::from(minutes.unwrap_or(25 * 60));
    sqlx::query_as!(
        Bars,
        r#"
        -- pages::bars::read
        with minute as (
            select session_date, window_start, bar.*
              from tailcar_outbox.collection_window as win
             -- "offset 0" makes the planner look up each window, where a join may read the bars of all symbols.
             cross join lateral (select open, high, low, close, volume, volume_missing
                                   from price_bar
                                  where dataset = $1 and window_start = win.window_start and symbol = $2
                                 offset 0) as bar
             where dataset = $1 and window_start > $3 and window_start < $4
             order by window_start
             limit $5
        )
        select coalesce(date_bin(make_interval(mins => $6), window_start, 'epoch'),
                        session_date::timestamp at time zone 'UTC') as "start!",
               max(window_start) as "last!",
               count(*) as "bars!",
               (array_agg(open order by window_start))[1] as "open!",
               max(high) as "high!",
               min(low) as "low!",
               (array_agg(close order by window_start desc))[1] as "close!",
               sum(volume) as "volume!",
               bool_or(volume_missing) as "volume_missing!",
               -- Six decimals, and for prices below 0.1 six significant digits.
               round(avg(close), greatest(6, 5 - floor(log(min(close)::float8))::int)) as "mean!",
               round(stddev_samp(close), greatest(6, 5 - floor(log(min(close)::float8))::int)) as deviation
          from minute
         group by 1
         order by 1
         limit $7
        "#,
        wanted.dataset,
        wanted.filter.symbol,
        wanted.after.at,
        wanted.to,
        minutes_max,
        minutes,
        wanted.count,
    )
    .fetch_all(db)
    .fault_point("pages::bars::read")
    .await
}
