//! Numbers as programs, spreadsheets and people write them: `1234.5`, `1.2345e3`, `1,234.5`, `1.234,5`, `1 234,5`.
//!
//! `1,234` has two meanings. The source's `decimal` decides, or else the document's other numbers; it is never guessed.

use rust_decimal::Decimal;

use crate::config::shape::DecimalMark::{self, Comma, Point};

/// Beside the point or the comma.
const GROUP_SEPARATORS: [char; 6] = [' ', '\u{a0}', '\u{2009}', '\u{202f}', '\'', '’'];
const CURRENCIES: [char; 6] = ['$', '€', '£', '¥', '₩', '₹'];

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberError {
    #[error("is not a number such as 164.935; if it represents a missing value, list it in `missing`")]
    Invalid,
    #[error("has a separator that could mark decimals or thousands; set `decimal` to \".\" or \",\"")]
    Ambiguous,
    #[error("has a decimal separator that differs from the other numbers or from `decimal`")]
    OtherMark,
}

/// Reads the numbers of one document, and learns its decimal mark from them.
#[derive(Debug, Default)]
pub struct Numbers {
    mark: Option<DecimalMark>,
    /// Without a known mark `1.234` has decimals, unless other numbers speak against that.
    doubts_point: bool,
    /// Something in the document suggests that `1.234` is a whole number, so other numbers must speak for decimals.
    pub point_may_group: bool,
    /// How many numbers can only be read with a decimal point, and how many only with a comma.
    points: usize,
    commas: usize,
    /// How many are like `1.234`, and how many like `1,234`.
    ambiguous_points: usize,
    ambiguous_commas: usize,
    /// Whether a known decimal comma has made a number like `1.234` whole, and how many numbers have had such a comma.
    has_dropped_point: bool,
    known_commas: usize,
}

impl Numbers {
    pub fn new(mark: Option<DecimalMark>) -> Self {
        Self { mark, ..Self::default() }
    }

    /// Keeps the digits as they are written.
    pub fn read(&mut self, text: &str) -> Result<Decimal, NumberError> {
        let (as_point, as_comma) = readings(text);
        match (self.mark, as_point, as_comma) {
            (_, None, None) => Err(NumberError::Invalid),
            (Some(Point), number, _) => number.ok_or(NumberError::OtherMark),
            (Some(Comma), _, number) => {
                self.has_dropped_point |= as_point.is_some() && number.is_some() && text.contains('.');
                self.known_commas += usize::from(text.contains(','));
                number.ok_or(NumberError::OtherMark)
            }
            (None, Some(number), None) => {
                self.points += 1;
                Ok(number)
            }
            (None, None, Some(number)) => {
                self.commas += 1;
                Ok(number)
            }
            (None, Some(number), Some(other)) if number == other => Ok(number),
            (None, Some(number), Some(_)) if text.contains('.') => {
                self.ambiguous_points += 1;
                if self.doubts_point { Err(NumberError::Ambiguous) } else { Ok(number) }
            }
            (None, Some(_), Some(_)) => {
                self.ambiguous_commas += 1;
                Err(NumberError::Ambiguous)
            }
        }
    }

    /// Whether any number was [`NumberError::Ambiguous`].
    pub fn has_refused_any(&self) -> bool {
        self.ambiguous_commas > 0 || self.doubts_point && self.ambiguous_points > 0
    }

    /// Whether only the setting, and none of the document's numbers, says that its points separate thousands.
    pub fn rests_on_decimal_comma(&self) -> bool {
        self.has_dropped_point && self.known_commas == 0
    }

    /// A reader for a second pass, if the document as a whole says more about some numbers than they did alone.
    pub fn revised(&self) -> Option<Self> {
        if self.commas == 0 && self.ambiguous_commas == 0 {
            let is_unsettled = self.point_may_group && self.points == 0 && self.ambiguous_points > 0;
            is_unsettled.then(|| Self { doubts_point: true, ..Self::default() })
        } else if self.points > self.commas {
            Some(Self::new(Some(Point)))
        } else if self.commas > self.points + self.ambiguous_points {
            // A majority, so that one mistyped comma cannot turn each 151.234 into 151234.
            Some(Self::new(Some(Comma)))
        } else {
            Some(Self { doubts_point: true, ..Self::default() })
        }
    }
}

/// What `text` means with a decimal point, and with a decimal comma.
fn readings(text: &str) -> (Option<Decimal>, Option<Decimal>) {
    if !text.bytes().all(|byte| byte.is_ascii_digit() || byte == b'.') {
        let text = text.trim_matches(CURRENCIES).trim();
        return (parse(text, '.', ','), parse(text, ',', '.'));
    }
    // Nearly all numbers, which need no copy.
    let plain = Decimal::from_str_exact(text).ok();
    match text.rsplit_once('.') {
        None => (plain, plain),
        Some((_, last)) if last.len() == 3 => (plain, parse(text, ',', '.')),
        Some(_) => (plain, None),
    }
}

fn parse(text: &str, mark: char, separator: char) -> Option<Decimal> {
    let (sign, text) = text.split_at(usize::from(text.starts_with(['+', '-'])));
    let (mantissa, exponent) = match text.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent.parse::<i8>().ok()?)),
        None => (text, None),
    };
    let (whole, fraction) = mantissa.split_once(mark).unwrap_or((mantissa, ""));
    // More groups than a `Decimal` can hold stay in the last one, which is then refused.
    let groups: Vec<&str> = whole.splitn(16, |c| c == separator || GROUP_SEPARATORS.contains(&c)).collect();
    let is_grouped_well = match groups[..] {
        // India has groups of two before the last: 12,34,567.
        [first, ref middle @ .., last] => {
            exponent.is_none()
                && (1..=3).contains(&first.len())
                && !first.starts_with('0')
                && middle.iter().all(|group| (2..=3).contains(&group.len()))
                && last.len() == 3
        }
        _ => true,
    };
    let whole = groups.concat();
    if !is_grouped_well || !whole.bytes().chain(fraction.bytes()).all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let number = Decimal::from_str_exact(&format!("{sign}{whole}.{fraction}")).ok()?;
    let Some(exponent) = exponent else { return Some(number) };
    // The zeros in 1.500000e+02 are padding.
    Decimal::from_scientific(&format!("{}e{exponent}", number.normalize())).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first of `texts`, which are the numbers of a document.
    fn first(texts: &[&str]) -> Result<String, NumberError> {
        let mut numbers = Numbers::default();
        let read: Vec<_> = texts.iter().map(|text| numbers.read(text)).collect();
        numbers
            .revised()
            .map_or(read[0], |mut numbers| numbers.read(texts[0]))
            .map(|number| number.to_string())
    }

    #[test]
    fn every_spelling_has_the_same_value() {
        for text in [
            "1234.5",
            "+1234.5",
            "1234,5",
            "1,234.5",
            "1.234,5",
            "1\u{a0}234,5",
            "1'234.5",
            "$1,234.5",
            "1234,5 €",
            "1.234500e+03",
            "1,2345E3",
            "12345e-1",
        ] {
            assert_eq!(first(&[text]).as_deref(), Ok("1234.5"), "{text}");
        }
        for (text, expected) in
            [("2.853e-05", "0.00002853"), ("0,125", "0.125"), ("12,34,567", "1234567"), ("1e6", "1000000")]
        {
            assert_eq!(first(&[text]).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn text_that_only_resembles_a_number_is_refused() {
        for text in [
            "", ".", "-", "$", "e5", "1e", "1e99", "1e-99", "1_0", "1 2", "1,2,3", "1.2.3", "12,34.5", "--1",
            "5%",
        ] {
            assert_eq!(first(&[text]), Err(NumberError::Invalid), "{text}");
        }
    }

    #[test]
    fn other_numbers_of_the_document_decide_what_is_ambiguous() {
        assert_eq!(first(&["1,234", "7"]), Err(NumberError::Ambiguous));
        assert_eq!(first(&["1,234", "7.5"]).unwrap(), "1234");
        assert_eq!(first(&["1,234", "1,234,567"]).unwrap(), "1234");
        assert_eq!(first(&["1,234", "7,5"]).unwrap(), "1.234");
        assert_eq!(first(&["1.234", "7"]).unwrap(), "1.234");
        assert_eq!(first(&["1.234", "7,5", "8,5"]).unwrap(), "1234");
    }

    #[test]
    fn stray_comma_changes_the_value_of_no_other_number() {
        assert_eq!(first(&["151.234", "151.235", "151,2"]), Err(NumberError::Ambiguous));
        assert_eq!(first(&["151.234", "151.2", "151.3", "151,2"]).unwrap(), "151.234");
        assert_eq!(first(&["151,2", "151.2", "151.3"]), Err(NumberError::OtherMark));
    }
}
