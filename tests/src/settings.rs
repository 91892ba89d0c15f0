//! The variables that `make faults` and `make chaos` pass on.

use std::str::FromStr;

use crate::Result;

/// `None` if the variable is not set, or empty.
pub fn number<T: FromStr>(name: &str) -> Result<Option<T>> {
    let text = std::env::var(name).ok().filter(|text| !text.is_empty());
    text.map(|text| text.parse().map_err(|_| format!("{name}={text} is not a number").into())).transpose()
}

/// Returns `SEED`, or else a random seed.
pub fn seed() -> Result<u64> {
    Ok(number("SEED")?.unwrap_or_else(|| fastrand::u64(..1_000_000)))
}
