//! What a plugin instance or an agent tells `gossamer doctor` about itself.

use bytes::Bytes;

use crate::codec::{self, bounded, cut, cut_to};
use crate::error::InvalidMessage;
use crate::proto::mesh::v1 as proto;

const FINDINGS_MAX: usize = 16;
const EVIDENCE_MAX: usize = 32;
const CAUSE_BYTES_MAX: usize = 64;

/// Each finding with the longest cause, evidence and advice.
const BYTES_MAX: usize = 640 * 1024;

/// The answer to [`crate::method::FINDINGS`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Findings {
    /// The most important first: of more than 16, only the causes of those after the 15th are sent.
    pub findings: Vec<Finding>,
}

/// Something about a member that its operator should know. It must contain no secret.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    cause: String,
    evidence: Vec<String>,
    advice: String,
}

// === impl Findings ===

impl Findings {
    pub fn new(findings: Vec<Finding>) -> Self {
        Self { findings }
    }

    pub fn encode(&self) -> Bytes {
        let mut findings = self.findings.clone();
        if findings.len() > FINDINGS_MAX {
            // Warning `more-findings`: A member has more findings than it can report at once. This warning names the
            // rest.
            let causes = findings.drain(FINDINGS_MAX - 1..).map(|finding| finding.cause).collect();
            findings.push(Finding::new(
                "more-findings",
                causes,
                "Mend this node's other findings, and ask again.",
            ));
        }
        let findings = findings.into_iter().map(|Finding { cause, evidence, advice }| proto::MemberFinding {
            cause,
            evidence,
            advice,
        });
        codec::encode(&proto::Findings { findings: findings.collect() })
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, InvalidMessage> {
        let proto::Findings { findings } = codec::decode(bytes, BYTES_MAX)?;
        bounded("findings", findings.len(), FINDINGS_MAX)?;
        let finding =
            |proto::MemberFinding { cause, evidence, advice }| Finding::new(&cause, evidence, &advice);
        Ok(Self::new(findings.into_iter().map(finding).collect()))
    }
}

impl From<Vec<Finding>> for Findings {
    fn from(findings: Vec<Finding>) -> Self {
        Self::new(findings)
    }
}

// === impl Finding ===

impl Finding {
    /// `cause` is a short name such as `login-unbound`, each element of `evidence` is one line, and `advice` says what
    /// to do. The cause is cut to 64 bytes and each text to 1 024. Of more than 32 lines, the last counts the rest.
    pub fn new(cause: &str, mut evidence: Vec<String>, advice: &str) -> Self {
        if evidence.len() > EVIDENCE_MAX {
            let omitted = evidence.drain(EVIDENCE_MAX - 1..).count();
            evidence.push(format!("and {omitted} more"));
        }
        Self {
            cause: printable(&cut_to(CAUSE_BYTES_MAX, cause)),
            evidence: evidence.iter().map(|line| printable(&cut(line))).collect(),
            advice: printable(&cut(advice)),
        }
    }

    pub fn cause(&self) -> &str {
        &self.cause
    }

    pub fn evidence(&self) -> &[String] {
        &self.evidence
    }

    pub fn advice(&self) -> &str {
        &self.advice
    }
}

/// The text is printed on the terminals of operators, where it must not move the cursor or turn the line around.
fn printable(text: &str) -> String {
    let is_layout = |letter| matches!(letter, '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    text.replace(|letter: char| letter.is_control() || is_layout(letter), " ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_a_member_finds_fits_into_a_message() {
        let long = "é".repeat(2_000);
        let finding = Finding::new(&long, vec![long.clone(); 40], &long);
        let decoded = Findings::decode(&Findings::new(vec![finding.clone(); 20]).encode()).unwrap();
        let (rest, whole) = decoded.findings.split_last().unwrap();
        assert_eq!(whole, vec![finding.clone(); FINDINGS_MAX - 1]);
        assert_eq!(rest.cause(), "more-findings");
        assert_eq!(rest.evidence(), [finding.cause(); 5]);
        let most = Findings::new(vec![finding.clone(); FINDINGS_MAX]);
        assert_eq!(Findings::decode(&most.encode()).unwrap(), most);
        assert_eq!(finding.evidence().last().unwrap(), "and 9 more");
    }

    #[test]
    fn what_a_member_sends_is_bounded_and_safe_to_print() {
        let sent = proto::MemberFinding {
            cause: "a\nb".into(),
            evidence: vec!["\u{1b}[2Jc\u{202e}".into()],
            advice: "d\r".into(),
        };
        let decode = |count| {
            Findings::decode(&codec::encode(&proto::Findings { findings: vec![sent.clone(); count] }))
        };
        assert_eq!(decode(1).unwrap().findings, [Finding::new("a b", vec![" [2Jc ".into()], "d ")]);
        assert!(decode(FINDINGS_MAX + 1).is_err());
    }
}
