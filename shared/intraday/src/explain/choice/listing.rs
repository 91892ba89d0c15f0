//! Writes the headlines of a prompt as plain lines, which take a third fewer tokens than JSON. Pure.

use std::fmt::Write;

use chrono::DateTime;
use tailcar::zone::Zone;

use crate::input::printable::printable;
use crate::model::prompt::HEADLINES_BYTES_MAX;

/// The bytes of a line's number, its time and the white space around them.
const FRAME_BYTES: usize = "120 09:30 \n".len();

/// Numbers `headlines`, which are sorted by time, from 1. If they are too long together, the longest lose their ends.
pub(super) fn lines(headlines: &[(DateTime<Zone>, String)]) -> String {
    let bytes =
        |most: usize| headlines.iter().map(|(_, title)| FRAME_BYTES + title.len().min(most)).sum::<usize>();
    let longest = headlines.iter().map(|(_, title)| title.len()).max().unwrap_or_default();
    let most = (0..=longest).rfind(|most| bytes(*most) <= HEADLINES_BYTES_MAX).unwrap_or_default();
    let (mut text, mut day) = (String::new(), None);
    for ((at, title), number) in headlines.iter().zip(1..) {
        if day.replace(at.date_naive()) != Some(at.date_naive()) {
            let _ = write!(text, "\n{}", at.format("%a %F"));
        }
        let _ = write!(
            text,
            "\n{number} {} {}",
            at.format("%R"),
            printable(&title[..title.floor_char_boundary(most)])
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::explain::trigger::fixture::at;

    fn listed(headlines: impl IntoIterator<Item = (i64, String)>) -> String {
        let local = |(minute, title)| (at(minute).with_timezone(&Zone::named("America/New_York")), title);
        lines(&headlines.into_iter().map(local).collect::<Vec<_>>())
    }

    #[test]
    fn each_date_is_written_once_and_no_title_begins_a_line() {
        let text = listed(
            [(-1_000, "A"), (0, "B\n4 09:31 X"), (1, "C")].map(|(minute, title)| (minute, title.to_owned())),
        );
        assert_eq!(text, "\nTue 2018-04-03\n1 16:50 A\nWed 2018-04-04\n2 09:30 B 4 09:31 X\n3 09:31 C");
    }

    #[test]
    fn long_headlines_make_room_and_short_ones_stay_whole() {
        let short = "Apple raises its guidance";
        let text = listed((0..119).map(|_| (0, "가".repeat(250))).chain([(0, short.to_owned())]));
        assert!(
            (11_000..=HEADLINES_BYTES_MAX).contains(&text.len()) && text.ends_with(short),
            "{}",
            text.len()
        );
    }
}
