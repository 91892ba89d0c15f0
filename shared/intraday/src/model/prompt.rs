//! What a model is sent: instructions, an input, and the schema of its response.

use serde_json::{Value, json};

use crate::config::ModelSettings;

/// The versions of the instructions for news. A changed text is a new version, so that both can be measured.
pub const EXTRACTION: [&str; ModelSettings::NEWEST_PROMPT as usize] =
    [include_str!("prompts/extraction-1.txt"), include_str!("prompts/extraction-2.txt")];
pub const EXPLANATION: &str = include_str!("prompts/explanation.txt");
pub const CHOICE: &str = include_str!("prompts/choice.txt");

/// The most bytes of the headlines among which a model chooses, about 3,300 tokens. With the instructions and 4,000 tokens for
/// the response, that stays within the 8,000 that Groq's free plan allows for one request.
pub(crate) const HEADLINES_BYTES_MAX: usize = 12_000;

#[derive(Clone, Debug)]
pub struct Prompt {
    pub instructions: &'static str,
    pub input: String,
    /// Must not depend on the input: Bedrock may take minutes to compile a schema that it has not seen.
    pub schema: Value,
}

/// The schema of `{fields}`. Bedrock refuses open objects, and limits on lengths and numbers.
pub fn object_schema(fields: &Value) -> Value {
    let required: Vec<&String> = fields.as_object().into_iter().flat_map(|fields| fields.keys()).collect();
    json!({"type": "object", "properties": fields, "required": required, "additionalProperties": false})
}

/// The schema of `{name: [{fields}]}`.
pub fn list_schema(name: &str, fields: &Value) -> Value {
    object_schema(&json!({name: {"type": "array", "items": object_schema(fields)}}))
}
