//! `metadata` in `job.yaml`: what the steps of a job get at a provider.

use std::str::FromStr;

use gossamer_drivers::manifest::document::{Node, Place};

use crate::document::{warn, word_unless_empty};

/// `metadata.resource`, for each step of a run. No request exceeds its limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Resources {
    pub request: Amounts,
    pub limit: Amounts,
}

/// A request or a limit. What is set is more than 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Amounts {
    /// In thousandths of a core.
    pub cpu_millis: Option<u64>,
    pub memory_bytes: Option<u64>,
}

#[derive(Default)]
pub(super) struct Metadata {
    pub(super) resources: Resources,
    pub(super) service_account: Option<String>,
}

/// A quantity of Kubernetes in thousandths, rounded up as it does.
struct Quantity(u64);

/// A DNS subdomain, as Kubernetes demands.
struct ServiceAccount(String);

/// The suffixes of quantities, with their powers of 10 and of 2.
const SUFFIXES: [(&str, i8, u8); 14] = [
    ("n", -9, 0),
    ("u", -6, 0),
    ("m", -3, 0),
    ("", 0, 0),
    ("k", 3, 0),
    ("M", 6, 0),
    ("G", 9, 0),
    ("T", 12, 0),
    ("P", 15, 0),
    ("Ki", 0, 10),
    ("Mi", 0, 20),
    ("Gi", 0, 30),
    ("Ti", 0, 40),
    ("Pi", 0, 50),
];

/// No program runs in less, so the unit is missing or mistaken: `512m` is half a byte.
const MEMORY_BYTES_MIN: u64 = 1_000_000;

const SERVICE_ACCOUNT_BYTES_MAX: usize = 253;

pub(super) fn read(place: Place<'_>, node: Node) -> Option<Metadata> {
    let mut fields = place.fields(node)?;
    let resources = fields.optional("resource", resources).unwrap_or_default();
    let service_account = fields.optional("kubernetes", service_account);
    fields.end();
    Some(Metadata { resources, service_account })
}

fn service_account(place: Place<'_>, node: Node) -> Option<String> {
    let mut fields = place.fields(node)?;
    let account = fields.optional("service_account", word_unless_empty);
    fields.end();
    account.map(|ServiceAccount(name)| name)
}

fn resources(place: Place<'_>, node: Node) -> Option<Resources> {
    let mut fields = place.fields(node)?;
    let mut request = fields.optional("request", amounts).unwrap_or_default();
    let limit = fields.optional("limit", amounts).unwrap_or_default();
    for (key, request, limit) in [
        ("request.cpu", &mut request.cpu_millis, limit.cpu_millis),
        ("request.memory", &mut request.memory_bytes, limit.memory_bytes),
    ] {
        if limit.is_some() && *request > limit {
            warn(&mut fields.place(key), "exceeds the limit, which is requested in its place");
            *request = limit;
        }
    }
    fields.end();
    Some(Resources { request, limit })
}

fn amounts(place: Place<'_>, node: Node) -> Option<Amounts> {
    let mut fields = place.fields(node)?;
    let cpu_millis = fields.optional("cpu", thousandths);
    let mut memory_bytes = fields.optional("memory", thousandths).map(|amount| amount.div_ceil(1000));
    if memory_bytes.take_if(|bytes| *bytes < MEMORY_BYTES_MIN).is_some() {
        fields.place("memory").wrong("is less than a megabyte; write a unit such as Mi or Gi");
    }
    fields.end();
    Some(Amounts { cpu_millis, memory_bytes })
}

/// To Kubernetes, 0 means no request or no limit.
fn thousandths(place: Place<'_>, node: Node) -> Option<u64> {
    word_unless_empty(place, node).map(|Quantity(amount)| amount).filter(|amount| *amount > 0)
}

impl Quantity {
    fn parse(text: &str) -> Option<Self> {
        let text = text.strip_prefix('+').unwrap_or(text);
        let suffix = text.trim_start_matches(|letter: char| letter.is_ascii_digit() || letter == '.');
        let number = text.strip_suffix(suffix)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let (tens, twos) = match SUFFIXES.iter().find(|(name, ..)| *name == suffix) {
            Some((_, tens, twos)) => (*tens, *twos),
            None => (suffix.strip_prefix(['e', 'E'])?.parse().ok()?, 0),
        };
        let digits = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(1 << twos)?;
        let tens = i32::from(tens) + 3 - i32::from(u8::try_from(fraction.len()).ok()?);
        let scale = 10_u128.checked_pow(tens.unsigned_abs())?;
        let amount = if tens < 0 { digits.div_ceil(scale) } else { digits.checked_mul(scale)? };
        amount.try_into().ok().map(Self)
    }
}

impl FromStr for Quantity {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        Self::parse(text).ok_or_else(|| format!("{text:?} is not a quantity, such as 2, 250m or 512Mi"))
    }
}

impl FromStr for ServiceAccount {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let is_label = |label: &str| {
            !label.is_empty()
                && label.trim_matches('-') == label
                && label.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        };
        if text.len() > SERVICE_ACCOUNT_BYTES_MAX || !text.split('.').all(is_label) {
            return Err(format!(
                "{text:?} is not the name of a service account: small letters and digits, with '-' and '.' between them"
            ));
        }
        Ok(Self(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::Quantity;

    #[test]
    fn a_quantity_is_the_same_in_every_notation() {
        let parse = |text: &str| Quantity::parse(text).map(|Quantity(amount)| amount);
        let mut random = StdRng::seed_from_u64(1);
        for _ in 0..200 {
            let count: u64 = random.random_range(1..10_000_000);
            let decimal = format!("{}.{:03}", count / 1000, count % 1000);
            assert_eq!(parse(&format!("{decimal}Gi")), Some(count << 30));
            assert_eq!(parse(&format!("{decimal}M")), Some(count * 1_000_000));
            for text in [decimal, format!("+{count}m"), format!("{count}e-3"), format!("{}001u", count - 1)] {
                assert_eq!(parse(&text), Some(count), "{text}");
            }
        }
        for invalid in ["", ".", "Mi", "-1", "1.2.3", "1 Gi", "1GB", "1K", "1e", "1e99", "99999Pi", "١"] {
            assert_eq!(parse(invalid), None, "{invalid}");
        }
    }
}
