//! A destination's successes and failed attempts as stacked bars, and below them how long its jobs took from due to done.
//!
//! Positions across are percentages and heights are pixels, so that labels keep their size at any width.

use chrono::{DateTime, DurationRound, TimeDelta, Utc};
use maud::{Markup, Render, html};

use crate::api::format::{milliseconds, number, plural};
use crate::monitor::throughput::{Minute, Waited};

/// A chart of less than an hour has one for each minute.
const BARS_MAX: i32 = 60;
const LABELS: i32 = 3;
const COUNTS: Plot = Plot { top: 28, height: 72 };
const WAITS: Plot = Plot { top: 22, height: 36 };

pub struct Chart {
    bars: Vec<Bar>,
    count: i32,
    step: TimeDelta,
}

struct Bar {
    start: DateTime<Utc>,
    is_recorded: bool,
    succeeded: u64,
    failed: u64,
    waited: Waited,
}

struct Plot {
    top: u64,
    height: u64,
}

impl Plot {
    const fn bottom(&self) -> u64 {
        self.top + self.height
    }

    /// Rounded up, so that one failure shows among a million successes.
    fn pixels(&self, value: u64, scale: u64) -> u64 {
        value.saturating_mul(self.height).div_ceil(scale)
    }

    fn grid(&self) -> Markup {
        html! { @for y in [self.top, self.bottom()] { line.grid x1="0" x2="100%" y1=(y) y2=(y) {} } }
    }
}

impl Chart {
    /// `minutes` are in order, and the chart has the last `span` of them.
    pub fn new(minutes: &[Minute], destination: &str, now: DateTime<Utc>, span: i32) -> Self {
        let count = span.min(BARS_MAX);
        let step = TimeDelta::minutes((span / count).into());
        let last = now.duration_trunc(step).unwrap_or(now);
        let position = |time| minutes.partition_point(|minute| minute.start < time);
        let bars = (0..count).rev().map(|age| {
            let start = last - step * age;
            let minutes = &minutes[position(start)..position(start + step)];
            Bar {
                start,
                is_recorded: !minutes.is_empty(),
                succeeded: minutes.iter().map(|minute| minute.succeeded(destination)).sum(),
                failed: minutes.iter().map(|minute| minute.failed(destination)).sum(),
                waited: minutes
                    .iter()
                    .map(|minute| minute.waited(destination))
                    .fold(Waited::default(), Waited::and),
            }
        });
        Self { bars: bars.collect(), count, step }
    }

    fn across<T: Into<f64>>(&self, bars: T) -> String {
        format!("{:.3}%", bars.into() * 100.0 / f64::from(self.count))
    }

    fn counts(&self) -> Markup {
        let peak = self.bars.iter().map(|bar| bar.succeeded + bar.failed).max().unwrap_or(0);
        let scale = round_up(peak);
        let total = |count: fn(&Bar) -> u64| number(self.bars.iter().map(count).sum());
        html! {
            figure {
                svg.chart height=(COUNTS.bottom() + 20) role="img" aria-label="Successes and failed attempts over time" {
                    (COUNTS.grid())
                    @if peak > 0 {
                        text x="0" y=(COUNTS.top - 5) { (number(scale)) " per " (self.step.num_minutes()) " min" }
                    } @else {
                        text x="50%" y=(COUNTS.top + COUNTS.height / 2 + 4) text-anchor="middle" { "No activity recorded" }
                    }
                    @for (index, bar) in (0..).zip(&self.bars) { (self.count_bar(index, bar, scale)) }
                }
                figcaption.legend {
                    span.info { (total(|bar| bar.succeeded)) " succeeded" }
                    span.bad { (plural(total(|bar| bar.failed), "failed attempt")) }
                    @if self.bars.iter().any(|bar| !bar.is_recorded) { span.quiet.unknown { "not recorded yet" } }
                }
            }
        }
    }

    fn count_bar(&self, index: i32, bar: &Bar, scale: u64) -> Markup {
        let (x, width, bottom) = (self.across(index), self.across(0.8), COUNTS.bottom());
        let [succeeded, failed] = [bar.succeeded, bar.failed].map(|count| COUNTS.pixels(count, scale));
        let is_last = index == self.count - 1;
        html! {
            @if succeeded > 0 { rect.bar.info.unfinished[is_last] x=(x) y=(bottom - succeeded) width=(width) height=(succeeded) {} }
            @if failed > 0 { rect.bar.bad.unfinished[is_last] x=(x) y=(bottom - succeeded - failed) width=(width) height=(failed) {} }
            rect.hover.unknown[!bar.is_recorded] x=(x) y=(COUNTS.top) width=(self.across(1)) height=(COUNTS.height) {
                title {
                    (bar.start.format("%R UTC: "))
                    @if bar.is_recorded { (number(bar.succeeded)) " succeeded, " (number(bar.failed)) " failed" @if is_last { " so far" } }
                    @else { "not recorded yet" }
                }
            }
            @if index > 0 && bar.start.timestamp() % (self.step * (self.count / LABELS)).num_seconds() == 0 {
                line.grid x1=(x) x2=(x) y1=(bottom) y2=(bottom + 4) {}
                text x=(x) y=(bottom + 16) text-anchor="middle" { (bar.start.format("%R")) }
            }
        }
    }

    /// Of the means, which one slow job does not flatten.
    fn waits(&self) -> Markup {
        let means =
            || (0..).zip(&self.bars).filter_map(|(index, bar)| Some((index, bar, bar.waited.mean_ms()?)));
        let Some(scale) = means().map(|(.., mean)| mean.max(1)).max() else { return html! {} };
        let all = self.bars.iter().map(|bar| bar.waited).fold(Waited::default(), Waited::and);
        html! {
            figure {
                svg.chart height=(WAITS.bottom() + 2) role="img" aria-label="Mean time from due to done" {
                    (WAITS.grid())
                    text x="0" y=(WAITS.top - 5) { (milliseconds(scale)) }
                    @for (index, bar, mean) in means() {
                        @let (x, height) = (self.across::<i32>(index), WAITS.pixels(mean, scale));
                        rect.bar.other x=(x) y=(WAITS.bottom() - height) width=(self.across(0.8)) height=(height) {}
                        rect.hover x=(x) y=(WAITS.top) width=(self.across(1)) height=(WAITS.height) {
                            title { (bar.start.format("%R UTC: ")) (in_words(bar.waited)) }
                        }
                    }
                }
                figcaption.legend { span.other { "Due to done: " (in_words(all)) } }
            }
        }
    }
}

impl Render for Chart {
    fn render(&self) -> Markup {
        html! { (self.counts()) (self.waits()) }
    }
}

fn in_words(waited: Waited) -> String {
    format!(
        "{} on average, {} at most",
        milliseconds(waited.mean_ms().unwrap_or(0)),
        milliseconds(waited.longest_ms)
    )
}

/// The next positive number with one significant digit.
fn round_up(value: u64) -> u64 {
    let value = value.max(1);
    value.next_multiple_of(10_u64.pow(value.ilog10()))
}
