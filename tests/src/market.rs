//! A market for one world: a configuration, and files with two minutes per day and one headline.
//!
//! Each round has its own trading day. Its second minute jumps far enough to trigger for one symbol. A
//! correction removes or changes the jump, and a revision edits the headline.

use std::path::PathBuf;

use chrono::{Datelike, Days, NaiveDate, NaiveTime, Weekday};
use serde_json::{Value, json};

use crate::Result;
use crate::components::workspace;
use crate::turns::News;
use crate::world::World;

const FIRST_DAY: (i32, u32, u32) = (2019, 1, 2);

/// The input files of a world's collector.
pub struct Market {
    folder: PathBuf,
    day: NaiveDate,
}

impl Market {
    /// Writes the configuration, which every function of `world` uses from now on.
    pub fn open(world: &World) -> Result<Self> {
        let folder = world.folder.join("input");
        std::fs::create_dir_all(folder.join("bars"))?;
        std::fs::create_dir_all(folder.join("news"))?;
        let bundled = std::fs::read_to_string(workspace().join("tailcar.toml"))?;
        let queue = world.events.as_ref().and_then(|queue| queue.arn.rsplit(':').next());
        let publish_to = queue.map_or_default(|name| format!("publish_to = \"{name}\""));
        let own = bundled
            // No third minute would confirm the jump, and each day starts at 100 again.
            .replace("confirm_jumps = true", "")
            .replace("previous_close =", "# previous_close =")
            .replace("large_move =", "# large_move =")
            .replace("market_move =", "# market_move =")
            .replace("# publish_to = \"moves.fifo\"", &publish_to)
            .replace("calendar = \"XNYS\"", "")
            .replace("America/New_York", "UTC")
            .replace("input/bars", &folder.join("bars").display().to_string())
            .replace("input/news", &folder.join("news").display().to_string());
        std::fs::write(world.configuration(), own)?;
        let (year, month, day) = FIRST_DAY;
        let day = NaiveDate::from_ymd_opt(year, month, day).ok_or("no such day")?;
        Ok(Self { folder, day })
    }

    /// Begins the next trading day, with a jump in its second minute and a headline.
    pub fn next_day(&mut self) -> Result<()> {
        self.day = self.day + Days::new(if self.day.weekday() == Weekday::Fri { 3 } else { 1 });
        self.write("110", "Apple shares rise")
    }

    /// Corrects the second minute of the day and edits the headline.
    pub fn correct(&self, close: &str) -> Result<()> {
        self.write(close, "Apple shares rise on strong demand")
    }

    /// Prepares what the next run of the collector finds.
    pub fn prepare(&mut self, news: News) -> Result<()> {
        match news {
            News::Nothing => Ok(()),
            News::Correction(close) => self.correct(close),
            News::Day => self.next_day(),
        }
    }

    /// A request to collect both minutes of the day, even if they exist.
    pub fn request(&self) -> Value {
        json!({ "dataset": "us8", "from": self.minute(30), "to": self.minute(31) })
    }

    /// Adds a bar of another symbol to the day's first minute.
    pub fn add_late_bar(&self) -> Result<()> {
        let file = self.folder.join("bars/bars.csv");
        let bars = format!("{}{},AMD,10,10,10,10,1000\n", std::fs::read_to_string(&file)?, self.minute(30));
        Ok(std::fs::write(file, bars)?)
    }

    pub fn backfill(&self) -> Value {
        json!({ "dataset": "us8", "from": self.minute(30), "to": self.minute(31), "backfill": true })
    }

    /// A request as the schedule would send right after both minutes.
    pub fn schedule(&self) -> Value {
        json!({ "dataset": "us8", "at": self.minute(32) })
    }

    fn minute(&self, minute: u32) -> String {
        let time = NaiveTime::from_hms_opt(9, minute, 0).unwrap_or_default();
        format!("{}Z", self.day.and_time(time).format("%Y-%m-%dT%H:%M:%S"))
    }

    fn write(&self, close: &str, headline: &str) -> Result<()> {
        let (first, second) = (self.minute(30), self.minute(31));
        let bars = format!(
            "timestamp,symbol,open,high,low,close,volume\n\
             {first},AAPL,100,100,100,100,1000\n{second},AAPL,100,200,50,{close},1000\n"
        );
        std::fs::write(self.folder.join("bars/bars.csv"), bars)?;
        let published = self.day.and_hms_opt(9, 30, 10).unwrap_or_default().and_utc().to_rfc2822();
        let feed = format!(
            "<rss version=\"2.0\"><channel><title>f</title><link>https://e.org/</link><description>d</description>\
             <item><title>{headline} on {day}</title><link>https://e.org/apple-{day}</link><pubDate>{published}</pubDate></item>\
             </channel></rss>",
            day = self.day
        );
        std::fs::write(self.folder.join("news/feed.xml"), feed)?;
        Ok(())
    }
}
