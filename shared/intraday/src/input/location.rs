//! Where the configuration comes from: built in, a file, or S3.
//!
//! A Lambda function has 4 KB of environment variables, too little for a list of instruments. So
//! `TAILCAR_CONFIG` only says where the file is.

use tailcar::lambda::aws;

use super::listing;
use crate::config::{Config, ConfigErrors, s3_address};

/// The file at the root of this repository when the function was built.
pub const BUNDLED: &str = include_str!("../../../../tailcar.toml");

/// A larger file cannot be a configuration.
const FILE_BYTES_MAX: usize = 4 * 1024 * 1024;

#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// Correct `TAILCAR_CONFIG` or `instruments_from`.
    #[error("invalid configuration or instruments location \"{0}\": expected a file path or s3://bucket/key")]
    Place(String),
    /// Put the file there, or allow the function to read it. Other causes may be temporary: try again later.
    #[error("failed to read configuration {0}{hint}", hint = hint(.0))]
    Unreadable(String, #[source] AnyError),
    #[error("the configuration is larger than {FILE_BYTES_MAX} bytes or is not UTF-8")]
    NotText,
    #[error("failed to read instruments from {0}: {1}")]
    Listing(String, String),
    #[error(transparent)]
    ConfigErrors(#[from] ConfigErrors),
}

fn hint(place: &str) -> &'static str {
    if place.starts_with("s3:") { "; S3 also denies access if there is no such object" } else { "" }
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

/// Reads and checks the configuration that `TAILCAR_CONFIG` names, or the built-in one.
pub async fn load() -> Result<Config, ConfigError> {
    load_from(std::env::var("TAILCAR_CONFIG").ok().as_deref()).await
}

async fn load_from(place: Option<&str>) -> Result<Config, ConfigError> {
    let mut config = match place.map(str::trim).filter(|place| !place.is_empty()) {
        None => Config::load(BUNDLED)?,
        Some(place) => {
            let text = String::from_utf8(read(place).await?).ok().filter(|text| text.len() <= FILE_BYTES_MAX);
            Config::load(&text.ok_or(ConfigError::NotText)?)?
        }
    };
    for dataset in &mut config.datasets {
        if let Some(place) = dataset.listing.as_ref().map(|listing| listing.place.clone()) {
            let bytes = read(&place).await?;
            listing::add(dataset, bytes).map_err(|message| ConfigError::Listing(place, message))?;
        }
    }
    Ok(config)
}

async fn read(place: &str) -> Result<Vec<u8>, ConfigError> {
    let bytes = if place.starts_with("s3://") {
        let address = s3_address(place).filter(|(_, key)| !key.is_empty());
        let (bucket, key) = address.ok_or_else(|| ConfigError::Place(place.to_owned()))?;
        object(&bucket, &key).await
    } else {
        std::fs::read(place).map_err(AnyError::from)
    };
    bytes.map_err(|source| ConfigError::Unreadable(place.to_owned(), source))
}

async fn object(bucket: &str, key: &str) -> Result<Vec<u8>, AnyError> {
    let s3 = aws::s3(&aws::load().await);
    let object = s3.get_object().bucket(bucket).key(key).send().await?;
    Ok(object.body.collect().await?.to_vec())
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;
    use crate::fixture::Folder;

    #[tokio::test]
    async fn bundled_file_is_used_unless_another_is_named() {
        let bundled = Config::load(BUNDLED).unwrap();
        assert_eq!(load_from(None).await.unwrap(), bundled);
        assert_eq!(load_from(Some(" ")).await.unwrap(), bundled);

        let folder = Folder::with(&[("my.toml", &BUNDLED.replace("us8", "mine"))]);
        let mine = load_from(folder.path().join("my.toml").to_str()).await.unwrap();
        assert_eq!(mine.datasets[0].name, "mine");
        let missing = load_from(Some("/no/such/file")).await.unwrap_err();
        assert!(matches!(missing, ConfigError::Unreadable(..)) && !missing.to_string().contains("S3"));
    }

    #[tokio::test]
    async fn instruments_of_a_file_are_added() {
        let folder = Folder::with(&[("companies.csv", "symbol,name\nGAP,Gap Inc\n")]);
        let companies = folder.path().join("companies.csv");
        let line = format!("[datasets.us8]\ninstruments_from = {companies:?}");
        folder.write("my.toml", &BUNDLED.replace("[datasets.us8]", &line));

        let mine = load_from(folder.path().join("my.toml").to_str()).await.unwrap();

        assert_eq!((mine.datasets[0].instruments.len(), mine.datasets[0].symbol("gap")), (9, Some("GAP")));
        folder.write("companies.csv", "");
        let refused = load_from(folder.path().join("my.toml").to_str()).await;
        assert_matches!(refused, Err(ConfigError::Listing(..)));
    }

    #[tokio::test]
    async fn s3_address_without_a_key_is_refused() {
        assert_matches!(load_from(Some("s3://bucket")).await, Err(ConfigError::Place(_)));
        assert_matches!(load_from(Some("s3:///key")).await, Err(ConfigError::Place(_)));
    }
}
