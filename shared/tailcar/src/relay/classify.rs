//! Decides what is to blame when SQS refuses a message or a call: the event, the queue as a whole, or the relay.
//!
//! The error code decides. SQS's flag `SenderFault` counts only for unknown codes, because SQS also sets it for a missing
//! permission or a disabled KMS key, and neither must make an event DEAD. `docs/reference.md` has the table of codes, and a
//! test checks that it lists every code in this module.

/// What is to blame for a refusal, which decides what the relay does next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Blame {
    /// The event can never be sent, and becomes DEAD with this reason. A refused call with several entries is split first, to
    /// find that event.
    Event(&'static str),
    /// The event has failed for now. It is tried again later, and the failure counts as one of its attempts.
    Temporary,
    /// The queue cannot be used. The relay backs off from the whole destination, and no event loses an attempt.
    Lane,
    /// The queue has refused a whole call for an unknown reason, so either the queue or one event may be at fault.
    Unclear,
    /// The relay has built an invalid request, which is a bug. It backs off from the whole destination.
    Bug,
}

/// The message is longer than the queue allows.
pub const MESSAGE_TOO_LARGE: &str = "MESSAGE_TOO_LARGE";
/// The message contains characters that SQS does not allow.
pub const INVALID_CHARACTERS: &str = "INVALID_CHARACTERS";
pub const EMPTY_BODY: &str = "EMPTY_BODY";
/// SQS refuses the message because of an invalid parameter or attribute.
pub const INVALID_MESSAGE: &str = "INVALID_MESSAGE";
/// SQS blames the sender with a code that this release does not know.
pub const REJECTED: &str = "REJECTED";
/// The relay has no queue for the event's destination.
pub const UNKNOWN_DESTINATION: &str = "UNKNOWN_DESTINATION";

/// What is to blame for each of SQS's error codes. A code must match one of these exactly.
const BY_CODE: [(&str, Blame); 12] = [
    ("BatchRequestTooLong", Blame::Event(MESSAGE_TOO_LARGE)),
    ("InvalidMessageContents", Blame::Event(INVALID_CHARACTERS)),
    ("InvalidParameterValue", Blame::Event(INVALID_MESSAGE)),
    ("InvalidAttributeValue", Blame::Event(INVALID_MESSAGE)),
    ("InternalError", Blame::Temporary),
    ("InternalFailure", Blame::Temporary),
    ("ServiceUnavailable", Blame::Temporary),
    ("BatchEntryIdsNotDistinct", Blame::Bug),
    ("EmptyBatchRequest", Blame::Bug),
    ("InvalidBatchEntryId", Blame::Bug),
    ("MissingParameter", Blame::Bug),
    ("TooManyEntriesInBatchRequest", Blame::Bug),
];

/// The prefixes of error codes that concern the whole queue and no single event: permissions, KMS keys, throttling, or a
/// missing queue.
///
/// Some errors are listed in two spellings, because SQS names them twice: for example `KMS.DisabledException` in a header and
/// `KmsDisabled` in the body. The SDK reports the body's name only if the header is missing.
const LANE_PREFIXES: [&str; 23] = [
    "AccessDenied",
    "ExpiredToken",
    "HTTP",
    "IncompleteSignature",
    "InvalidAccessKeyId",
    "InvalidAction",
    "InvalidAddress",
    "InvalidClientTokenId",
    "InvalidSecurity",
    "KMS.",
    "Kms",
    "MissingAuthenticationToken",
    "NonExistentQueue",
    "NotAuthorized",
    "OptInRequired",
    "OverLimit",
    "QueueDoesNotExist",
    "RequestExpired",
    "RequestThrottled",
    "SignatureDoesNotMatch",
    "Throttl",
    "UnrecognizedClient",
    "UnsupportedOperation",
];

/// Classifies the refusal of one entry in a call that has otherwise succeeded.
pub fn entry(code: &str, sender_fault: bool) -> Blame {
    known(code).unwrap_or(if sender_fault { Blame::Event(REJECTED) } else { Blame::Temporary })
}

/// Classifies an SQS call that has failed as a whole. `code` is `None` if there was no response.
///
/// A temporary error is blamed on the queue, so the relay backs off from it. An "invalid parameter" may be a parameter of the
/// call and not of any event, so that code is `Unclear`, like an unknown one, and makes no event DEAD here.
pub fn call(code: Option<&str>) -> Blame {
    match code.map(known) {
        Some(Some(blame @ (Blame::Event(MESSAGE_TOO_LARGE | INVALID_CHARACTERS) | Blame::Bug))) => blame,
        Some(Some(Blame::Event(_)) | None) => Blame::Unclear,
        _ => Blame::Lane,
    }
}

/// Returns the code by which a failed call is classified.
///
/// Only the statuses 400 and 413 can be about the content of a call. With any other status, such as a proxy's 502, an unknown
/// code gets the prefix `HTTP`. Codes with that prefix are blamed on the queue, so the relay backs off and no event is made
/// DEAD.
pub fn code_of(status: u16, code: Option<&str>) -> String {
    let code = code.unwrap_or("Unknown");
    if matches!(status, 400 | 413) || known(code).is_some() {
        code.to_owned()
    } else {
        format!("HTTP {status} {code}")
    }
}

fn known(code: &str) -> Option<Blame> {
    let code = code.strip_prefix("AWS.SimpleQueueService.").unwrap_or(code);
    let exact = BY_CODE.iter().find(|(known, _)| *known == code).map(|(_, blame)| *blame);
    let lane = || LANE_PREFIXES.iter().any(|prefix| code.starts_with(prefix)).then_some(Blame::Lane);
    exact.or_else(lane)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The names in the body of a response. `tests/relay/sqs/wire.rs` sends those of the header through the SDK.
    #[test]
    fn every_code_of_the_api_is_classified_by_itself() {
        for code in [
            "InvalidAddress",
            "InvalidSecurity",
            "KmsAccessDenied",
            "KmsDisabled",
            "KmsInvalidKeyUsage",
            "KmsInvalidState",
            "KmsNotFound",
            "KmsOptInRequired",
            "KmsThrottled",
            "QueueDoesNotExist",
            "AWS.SimpleQueueService.NonExistentQueue",
            "RequestThrottled",
            "ThrottlingException",
            "AccessDenied",
            "AccessDeniedException",
            "UnrecognizedClientException",
        ] {
            assert_eq!(entry(code, true), Blame::Lane, "{code}");
            assert_eq!(call(Some(code)), Blame::Lane, "{code}");
        }
        for code in [
            "BatchEntryIdsNotDistinct",
            "EmptyBatchRequest",
            "InvalidBatchEntryId",
            "TooManyEntriesInBatchRequest",
        ] {
            assert_eq!(call(Some(code)), Blame::Bug, "{code}");
        }
    }

    #[test]
    fn every_code_stands_in_the_operators_table() {
        let table = include_str!("../../../../docs/reference.md");
        for code in BY_CODE.iter().map(|(code, _)| code).chain(&LANE_PREFIXES) {
            assert!(table.contains(&format!("`{code}")), "{code}");
        }
    }

    #[test]
    fn bad_message_is_the_events_own_whoever_is_blamed() {
        for sender_fault in [true, false] {
            assert_eq!(entry("InvalidMessageContents", sender_fault), Blame::Event(INVALID_CHARACTERS));
            assert_eq!(entry("InvalidParameterValue", sender_fault), Blame::Event(INVALID_MESSAGE));
        }
        assert_eq!(call(Some("BatchRequestTooLong")), Blame::Event(MESSAGE_TOO_LARGE));
        assert_eq!(call(Some("InvalidParameterValue")), Blame::Unclear);
    }

    #[test]
    fn unknown_code_of_an_entry_is_decided_by_the_flag() {
        assert_eq!(entry("Surprise", true), Blame::Event(REJECTED));
        assert_eq!(entry("Surprise", false), Blame::Temporary);
        assert_eq!(entry("InternalError", true), Blame::Temporary);
    }

    #[test]
    fn call_without_an_answer_is_blamed_on_the_lane_and_one_with_an_unknown_code_is_unclear() {
        assert_eq!(call(None), Blame::Lane);
        assert_eq!(call(Some("Surprise")), Blame::Unclear);
        assert_eq!(call(Some("ServiceUnavailable")), Blame::Lane);
    }
}
