//! What a plugin asks the author of a job.

use regex::Regex;

/// A question, whose answer becomes part of a job's configuration.
#[derive(Clone, Debug, Default)]
pub struct Question {
    pub name: String,
    pub prompt: String,
    pub help: String,
    pub default: String,
    /// If there are any, the answer is one of them.
    pub choices: Vec<String>,
    pub sub_questions: Vec<SubQuestions>,
    /// What a declared plugin demands of the answer.
    pub rules: Rules,
}

/// Questions that follow from one answer.
#[derive(Clone, Debug, Default)]
pub struct SubQuestions {
    pub if_value: String,
    pub questions: Vec<Question>,
}

#[derive(Clone, Debug, Default)]
pub struct Rules {
    pub is_required: bool,
    pub pattern: Option<Regex>,
    /// What to say if the answer does not match the pattern.
    pub explanation: String,
    pub length_min: Option<usize>,
    pub length_max: Option<usize>,
}

#[derive(Clone, Debug)]
pub struct Answer {
    pub question: Question,
    pub value: String,
}

impl Rules {
    /// Returns why `answer` cannot be accepted, if so. An empty answer to an optional question is always accepted.
    pub fn complaint(&self, answer: &str) -> Option<String> {
        let Self { is_required, pattern, explanation, length_min, length_max } = self;
        if answer.is_empty() {
            return is_required.then(|| "an answer is required".to_owned());
        }
        let length = answer.chars().count();
        if let Some(min) = length_min.filter(|min| length < *min) {
            return Some(format!("at least {min} letters are required"));
        }
        if let Some(max) = length_max.filter(|max| length > *max) {
            return Some(format!("at most {max} letters are possible"));
        }
        let pattern = pattern.as_ref().filter(|pattern| !pattern.is_match(answer))?;
        Some(if explanation.is_empty() {
            format!("it does not match {pattern}")
        } else {
            explanation.clone()
        })
    }
}

#[cfg(test)]
mod tests {
    use super::Rules;

    #[test]
    fn every_rule_holds_also_for_required_answers() {
        let rules = Rules {
            is_required: true,
            pattern: Some("^[a-z]+$".parse().unwrap()),
            explanation: "only letters".to_owned(),
            length_min: Some(2),
            length_max: Some(4),
        };
        let complaint = |answer: &str| rules.complaint(answer).unwrap_or_default();
        assert_eq!(complaint("abc"), "");
        assert_eq!(complaint(""), "an answer is required");
        assert_eq!(complaint("a"), "at least 2 letters are required");
        assert_eq!(complaint("abcde"), "at most 4 letters are possible");
        assert_eq!(complaint("ab1"), "only letters");
        assert_eq!(Rules { is_required: false, ..rules }.complaint(""), None);
    }
}
