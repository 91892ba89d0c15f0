//! Adds the instruments of a file: symbols and names as CSV, or the listing of an exchange or an authority.

use std::collections::HashSet;

use crate::config::{Dataset, Instrument, Listing, ignoring_case};
use crate::input::error::quoted;
use crate::input::records::{self, Names, Row, Rows};
use crate::input::text;

/// More would not fit into the functions' memory.
const BYTES_MAX: u64 = 16 * 1024 * 1024;

const SYMBOL: &[&str] = &["symbol", "ticker", "actsymbol"];
const NAMES: &[&str] = &["name", "names", "title", "securityname", "companyname", "company"];
/// Texts leave these words out at the end of a company's name.
const LEGAL_FORMS: &[&str] = &[
    "inc",
    "incorporated",
    "corp",
    "corporation",
    "co",
    "company",
    "ltd",
    "limited",
    "plc",
    "group",
    "holdings",
    "holding",
    "sa",
    "ag",
    "nv",
    "se",
    "lp",
    "llc",
    "class",
    "common",
    "ordinary",
    "stock",
    "shares",
    "ads",
    "/de/",
    "/new/",
];

/// Instruments and names that the configuration has already stay as they are. A name that several instruments have
/// belongs to the first.
pub fn add(dataset: &mut Dataset, bytes: Vec<u8>) -> Result<(), String> {
    let Listing { shape, warnings, .. } = dataset.listing.get_or_insert_default();
    let mut listing = Companies::default();
    let bytes = text::unpacked(bytes, BYTES_MAX)?;
    let text =
        text::decode(&bytes, shape.encoding).map_err(|error| format!("{error}, in `instruments_format`"))?;
    records::read_text(&text, shape, &mut listing)?;
    if let Some((first, count)) = listing.left_out {
        warnings.push(format!("{count} row(s) were skipped, starting with {first}"));
    }
    let lower = |text: &String| text.to_lowercase();
    let mut symbols: HashSet<String> = dataset.instruments.iter().map(|one| lower(&one.symbol)).collect();
    let mut known: HashSet<String> =
        dataset.instruments.iter().flat_map(|one| &one.names).map(lower).collect();
    for (symbol, mut names) in listing.found {
        if symbols.insert(lower(&symbol)) {
            names.retain(|name| known.insert(lower(name)));
            dataset.instruments.push(Instrument { symbol, names, is_listed: true });
        }
    }
    dataset.instruments.sort_by(|a, b| ignoring_case(&a.symbol, &b.symbol));
    Ok(())
}

#[derive(Default)]
struct Companies {
    /// The columns of symbol and names.
    columns: (usize, usize),
    found: Vec<(String, Vec<String>)>,
    /// What is wrong with the first unusable row, and how many there are.
    left_out: Option<(String, usize)>,
}

impl Rows for Companies {
    fn names(&mut self, names: &[&str]) -> Result<(), String> {
        let plain = Names::new(names);
        self.columns = plain.find(SYMBOL).zip(plain.find(NAMES)).ok_or_else(|| {
            format!(
                "must have both a symbol column and a name column; it has {}; use `instruments_format.fields` to map other names",
                quoted(&names.join(", "))
            )
        })?;
        Ok(())
    }

    /// A bad row is no reason for the functions not to start: some listings end with a remark.
    fn row(&mut self, row: Row<'_>) {
        let is_symbol =
            |text: &str| !text.is_empty() && !text.contains(|c: char| c.is_whitespace() || c.is_control());
        let company =
            row.fields.and_then(|fields| match (fields.get(self.columns.0), fields.get(self.columns.1)) {
                (Some(symbol), Some(names)) if is_symbol(symbol) => {
                    Ok(((*symbol).to_owned(), names.split(';').flat_map(usual_names).collect()))
                }
                _ => Err(format!("{} is not a symbol and a name", quoted(&fields.join(", ")))),
            });
        match company {
            Ok(company) => self.found.push(company),
            Err(message) => self.left_out.get_or_insert_with(|| (format!("{}: {message}", row.at), 0)).1 += 1,
        }
    }

    fn takes_lists(&self) -> bool {
        true
    }
}

/// `Apple` and `Apple Inc.` for `Apple Inc. - Common Stock`.
pub(crate) fn usual_names(official: &str) -> Vec<String> {
    let official = official.split(" - ").next().unwrap_or_default();
    let words: Vec<&str> = official
        .split(|c: char| c == ',' || c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty())
        .collect();
    let is_form = |word: &&&str| {
        let word = word.to_lowercase().replace('.', "");
        word.len() < 2 || LEGAL_FORMS.contains(&word.as_str())
    };
    let forms = words.iter().skip(1).rev().take_while(is_form).count();
    let short = words.len() - forms;
    let mut names = vec![words[..short].join(" "), words[..words.len().min(short + 1)].join(" ")];
    names.dedup();
    names.retain(|name| !name.is_empty());
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Config, location::BUNDLED};

    fn listed(text: &str) -> Result<Vec<(String, Vec<String>)>, String> {
        let mut dataset = Config::load(BUNDLED).unwrap().datasets.remove(0);
        add(&mut dataset, text.as_bytes().to_vec())?;
        let listed = dataset.instruments.into_iter().filter(|instrument| instrument.is_listed);
        Ok(listed.map(|instrument| (instrument.symbol, instrument.names)).collect())
    }

    #[test]
    fn every_usual_listing_is_read() {
        let gap = vec![("GAP".to_owned(), vec!["Gap".to_owned(), "Gap Inc".to_owned()])];
        for text in [
            "symbol,names\nGAP,Gap;Gap Inc\n",
            "ticker,company name\nGAP,\"Gap, Inc\"\n",
            "Symbol|Security Name|ETF\nGAP|Gap, Inc - Common Stock|N\nFile Creation Time: 1218202616:00||\n",
            r#"{"0":{"cik_str":39911,"ticker":"GAP","title":"Gap Inc"}}"#,
            r#"[{"symbol":"GAP","names":["Gap","Gap Inc"]}]"#,
            "Holdings as of,2024-04-04\r\rTicker;Name\rGAP;\"Gap\rInc\"\r;\r",
        ] {
            assert_eq!(listed(text).unwrap(), gap, "{text}");
        }
    }

    #[test]
    fn instrument_of_the_configuration_stays_as_it_is_and_a_name_belongs_to_one() {
        let text =
            "symbol,name\nAAPL,Apple Incorporated\nGOOG,Alphabet Inc. Class C\nGOOGL,Alphabet Inc. Class A\n";
        let alphabet = vec!["Alphabet".to_owned(), "Alphabet Inc.".to_owned()];
        assert_eq!(listed(text).unwrap(), [("GOOG".to_owned(), alphabet), ("GOOGL".to_owned(), vec![])]);
    }

    #[test]
    fn declared_format_is_read_and_rows_that_are_left_out_are_named() {
        let entries = "[datasets.us8]\ninstruments_from = 'x'\n\
                       instruments_format = { encoding = 'euc-kr', fields = { symbol = '코드', name = '회사명' } }";
        let mut dataset =
            Config::load(&BUNDLED.replace("[datasets.us8]", entries)).unwrap().datasets.remove(0);
        add(&mut dataset, encoding_rs::EUC_KR.encode("회사명,코드\n한빛전자,001230\n합계,\n").0.into_owned())
            .unwrap();

        assert_eq!(
            (dataset.instruments[0].symbol.as_str(), dataset.instruments[0].names[0].as_str()),
            ("001230", "한빛전자")
        );
        assert_eq!(
            dataset.listing.unwrap().warnings,
            ["1 row(s) were skipped, starting with line 3: \"합계, \" is not a symbol and a name"]
        );
    }

    #[test]
    fn file_without_names_is_refused() {
        assert!(listed("symbol,price\nGAP,1\n").unwrap_err().contains("a name column"));
    }
}
