//! The forms that pause and resume a destination.

use axum::extract::Query;
use maud::{Markup, html};
use serde::Deserialize;

use super::parts::confirmation;
use crate::api::page;

/// The value of the form's field `seconds` for a pause that does not end by itself.
pub const UNTIL_RESUMED: &str = "until_resumed";
const DURATIONS: [(u32, &str); 5] =
    [(900, "15 minutes"), (3_600, "1 hour"), (14_400, "4 hours"), (86_400, "1 day"), (604_800, "7 days")];

#[derive(Deserialize)]
pub struct Target {
    destination: String,
}

pub async fn pause(Query(Target { destination }): Query<Target>) -> Markup {
    let fields = html! {
        p { "Running jobs finish, but no new ones start. Waiting jobs use no attempts, but can still reach their maximum age." }
        input type="hidden" name="destination" value=(destination);
        label.field {
            "Pause for"
            select name="seconds" required {
                option value="" { "Choose a length" }
                @for (seconds, name) in DURATIONS { option value=(seconds) { (name) } }
                option value=(UNTIL_RESUMED) { "Until resumed" }
            }
        }
    };
    page("Pause", &html! { h1 { "Pause " (destination) "?" } (confirmation("pause", "Pause", &fields)) })
}

pub async fn resume(Query(Target { destination }): Query<Target>) -> Markup {
    let fields = html! {
        p { "Its waiting jobs will start running again." }
        input type="hidden" name="destination" value=(destination);
    };
    page("Resume", &html! { h1 { "Resume " (destination) "?" } (confirmation("resume", "Resume", &fields)) })
}
