//! Artifacts as files. Each is written before any row refers to it, and never changed or removed.

use std::fs::{self, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::path::PathBuf;

use tailcar::Part;
use tailcar::artifact::objects::{BoxError, GetError, ObjectWriter};

use crate::news::Documents;

#[derive(Clone, Debug)]
pub(super) struct Folder(pub PathBuf);

impl Folder {
    fn read(&self, part: &Part) -> io::Result<Vec<u8>> {
        let (mut file, mut bytes) = (File::open(self.0.join(&part.key))?, Vec::new());
        file.seek(SeekFrom::Start(part.offset.unsigned_abs()))?;
        file.take(part.length.unsigned_abs()).read_to_end(&mut bytes)?;
        Ok(bytes)
    }
}

impl ObjectWriter for Folder {
    async fn put(&self, key: &str, body: Vec<u8>) -> Result<(), BoxError> {
        let path = self.0.join(key);
        fs::create_dir_all(path.parent().unwrap_or(&self.0))?;
        // A run that was killed may have left the file, or its beginning. A key has only one content, so it is written over.
        let mut file = File::options().write(true).create(true).truncate(false).open(path)?;
        file.write_all(&body)?;
        Ok(file.sync_data()?)
    }
}

impl Documents for Folder {
    async fn get(&self, part: &Part) -> Result<Vec<u8>, GetError> {
        self.read(part).map_err(|error| match error.kind() {
            ErrorKind::NotFound => GetError::Missing,
            _ => GetError::Unavailable(error.into()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture;

    #[tokio::test]
    async fn object_is_whole_whatever_a_killed_run_has_left_of_it() {
        for left in ["", "[1,", "[1, 2]"] {
            let folder = fixture::Folder::with(&[("a.json", left)]);

            Folder(folder.path().clone()).put("a.json", b"[1, 2]".to_vec()).await.unwrap();

            assert_eq!(fs::read_to_string(folder.path().join("a.json")).unwrap(), "[1, 2]");
        }
    }
}
