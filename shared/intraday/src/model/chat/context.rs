//! Recognises a prompt that did not fit into a server's context. Pure.
//!
//! Ollama drops the beginning of such a prompt, where the instructions are, and responds as if nothing had happened. Only its
//! count of tokens shows it. That is the size of the context or, in newer versions, half of it.

use crate::model::prompt::Prompt;

/// No context is smaller. A lower count is that of a server which leaves out what it had cached.
const TOKENS_MIN: usize = 1_000;

/// Whether a server that has read `tokens` of `prompt` has cut it off.
pub(super) fn is_cut(prompt: &Prompt, tokens: i32) -> bool {
    let Ok(tokens @ TOKENS_MIN..) = usize::try_from(tokens) else { return false };
    // A word takes at least one token in any model.
    let words =
        |text: &str| text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty()).count();
    // A whole prompt has such a count once in several hundred calls, and the rules then decide.
    let fills_a_context = (tokens - 2..=tokens + 1).any(usize::is_power_of_two);
    tokens < words(prompt.instructions) + words(&prompt.input) || fills_a_context
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prompt_is_cut_if_its_count_is_too_low_or_that_of_a_context() {
        let prompt = Prompt { instructions: "Read.", input: "a word, ".repeat(1_000), schema: ().into() };
        let counts = [0, 40, 1_500, 2_050, 3_100, 4_096, 4_200];
        assert_eq!(
            counts.map(|tokens| is_cut(&prompt, tokens)),
            [false, false, true, true, false, true, false]
        );
    }
}
