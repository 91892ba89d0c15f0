//! Finds the statements in what a client sends to PostgreSQL: simple queries, and prepared ones that it binds.

use std::collections::HashMap;

/// The first byte of a TLS handshake.
const TLS: u8 = 0x16;

#[derive(Default)]
pub(super) struct Statements {
    unread: Vec<u8>,
    prepared: HashMap<String, String>,
}

impl Statements {
    /// The texts of the statements whose messages end within `sent`. Under TLS it finds none.
    pub(super) fn read(&mut self, sent: &[u8]) -> Vec<String> {
        if self.unread.first() != Some(&TLS) {
            self.unread.extend_from_slice(sent);
        }
        let mut found = Vec::new();
        while let Some((kind, body)) = self.next_message() {
            found.extend(self.executed(kind, &body));
        }
        found
    }

    fn next_message(&mut self) -> Option<(u8, Vec<u8>)> {
        let kind = *self.unread.first().filter(|kind| **kind != TLS)?;
        // A start-up message has no kind. It begins with its length, whose first byte is zero.
        let start = usize::from(kind != 0);
        let length = self.unread[start..].first_chunk()?;
        let end = start + u32::from_be_bytes(*length) as usize;
        let body = self.unread.get(start + length.len()..end)?.to_vec();
        self.unread.drain(..end);
        Some((kind, body))
    }

    fn executed(&mut self, kind: u8, body: &[u8]) -> Option<String> {
        let mut texts = body.split(|byte| *byte == 0).map(|text| String::from_utf8_lossy(text).into_owned());
        match kind {
            b'Q' => texts.next(),
            b'P' => {
                self.prepared.insert(texts.next()?, texts.next()?);
                None
            }
            b'B' => {
                let _portal = texts.next()?;
                self.prepared.get(&texts.next()?).cloned()
            }
            _ => None,
        }
    }
}
