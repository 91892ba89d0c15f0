//! Names the round trips of one connection, so that a test can choose one of them.

/// A lone `Sync` message, with which sqlx tests a connection that leaves its pool or returns to it.
const PING: &[u8] = b"S\0\0\0\x04";

#[derive(Default)]
pub(super) struct Trips {
    /// The name of the last statement, or `ping`.
    last: String,
}

impl Trips {
    /// Names the request `sent`, which executes `statements`. Tailcar's statements are named by their first comment. Anything else
    /// is also named by what came before it, since the same text is sent from many places.
    pub(super) fn name(&mut self, sent: &[u8], statements: &[String]) -> Option<String> {
        let text = match (statements.first(), sent[0]) {
            (Some(statement), _) => statement.trim_start().lines().next()?,
            (None, _) if sent == PING => "ping",
            (None, b'P') => return Some("prepare".to_owned()),
            (None, 0) => return Some("login".to_owned()),
            (None, _) => return None,
        };
        let comment = text.strip_prefix("-- ");
        let own: String = comment.unwrap_or(text).chars().take(40).collect();
        let before = std::mem::replace(&mut self.last, own.clone());
        Some(if comment.is_some() { own } else { format!("{own} after {before}") })
    }
}
