//! Watches the end of the certificate that clients see, and of its chain.

use std::sync::Arc;

use super::Condition;
use gossamer_identity::Validity;
use gossamer_node::readiness::Check;
use gossamer_server_base::{error, warn};
use gossamer_server_gateway::listeners::tls::{Config, Tls, TlsError};
use time::{Duration, OffsetDateTime};

/// Less than the 30 days before the end at which ACME clients renew, so that those cause no warning.
const NOTICE: Duration = Duration::days(21);

/// As often as the files may be read again.
const LOOK_EVERY: std::time::Duration = std::time::Duration::from_secs(1);

/// Clients need the certificate and its issuer. Further ones are often cross-signed for old clients only.
const ESSENTIAL: usize = 2;

/// The certificate of the listener for clients. Cheap to clone.
#[derive(Clone, Debug)]
pub struct ServedCertificate {
    tls: Arc<Tls>,
}

/// What is wrong with the dates of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// Whether clients refuse it already.
    pub is_refused: bool,
    pub text: String,
}

// === impl ServedCertificate ===

impl ServedCertificate {
    pub const ADVICE: &str = "Replace tls.certificate; the core needs no restart. \
                              `gossamer init DIRECTORY --renew` renews the one that init made.";

    /// Reads the files. `None` without TLS.
    pub fn open(config: &Config) -> Result<Option<Self>, TlsError> {
        Ok(config.open()?.map(|tls| Self { tls: Arc::new(tls) }))
    }

    pub fn tls(&self) -> Arc<Tls> {
        Arc::clone(&self.tls)
    }

    pub fn expiry(&self) -> Option<Expiry> {
        expiry(&self.tls.validities(), OffsetDateTime::now_utc())
    }

    pub(super) fn condition(&self) -> Condition {
        // Fault `tls-expired`: The core's certificate for clients is not valid at this time, so clients refuse it.
        // Warning `tls-expiring`: The certificate for clients, or a certificate in its chain, expires within 21 days.
        match self.expiry() {
            Some(Expiry { is_refused: true, text }) => {
                Condition::with_finding(Check::failed("tls", &text), "tls-expired", text, Self::ADVICE)
            }
            Some(Expiry { is_refused: false, text }) => {
                Condition::with_finding(Check::ok("tls", &text), "tls-expiring", text, Self::ADVICE)
            }
            None => Check::ok("tls", format!("valid for more than {} days", NOTICE.whole_days())).into(),
        }
    }

    /// Keeps the metric current, and logs an expiry when it changes and once a day. Never ends.
    #[expect(clippy::cast_precision_loss, reason = "a gauge is a float; seconds since 1970 fit in 53 bits")]
    pub async fn watch(self) {
        let mut logged = None;
        loop {
            if let Some(end) = self.tls.validities().iter().map(|validity| validity.not_after).min() {
                metrics::gauge!("gossamer_tls_not_after_seconds").set(end.unix_timestamp() as f64);
            }
            let current = self.expiry().map(|expiry| (expiry, OffsetDateTime::now_utc().date()));
            if let Some((Expiry { is_refused, text }, _)) = current.as_ref().filter(|_| current != logged) {
                if *is_refused {
                    error!(reason = text, advice = Self::ADVICE, "Clients refuse tls.certificate");
                } else {
                    warn!(reason = text, advice = Self::ADVICE, "tls.certificate needs to be renewed");
                }
            }
            logged = current;
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

/// The most urgent expiry in a chain.
fn expiry(chain: &[Validity], now: OffsetDateTime) -> Option<Expiry> {
    let is_refused = |place: usize, validity: &Validity| place < ESSENTIAL && !validity.contains(now);
    let due = chain
        .iter()
        .enumerate()
        .filter(|(_, validity)| now < validity.not_before || validity.not_after - now < NOTICE);
    let (place, validity) =
        due.min_by_key(|(place, validity)| (!is_refused(*place, validity), validity.not_after))?;
    let subject = match place {
        0 => "the certificate".to_owned(),
        _ => format!("certificate {} of the chain", place + 1),
    };
    let (verb, at) = if now < validity.not_before {
        ("is not valid before", validity.not_before)
    } else if now > validity.not_after {
        ("expired on", validity.not_after)
    } else {
        ("expires on", validity.not_after)
    };
    let text = format!("{subject} {verb} {} {:02}:{:02} UTC", at.date(), at.hour(), at.minute());
    Some(Expiry { is_refused: is_refused(place, validity), text })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_urgent_certificate_of_a_chain_is_named() {
        let day = |number| OffsetDateTime::UNIX_EPOCH + Duration::days(number);
        let judge = |chain: &[(i64, i64)]| {
            let chain =
                chain.iter().map(|(from, to)| Validity { not_before: day(*from), not_after: day(*to) });
            expiry(&Vec::from_iter(chain), day(5)).map(|expiry| (expiry.is_refused, expiry.text))
        };
        assert_eq!(judge(&[(0, 26), (0, 99)]), None);
        for (chain, is_refused, text) in [
            (&[(0, 25)][..], false, "the certificate expires on 1970-01-26"),
            (&[(6, 99), (0, 9)], true, "the certificate is not valid before 1970-01-07"),
            (&[(0, 9), (0, 4)], true, "certificate 2 of the chain expired on 1970-01-05"),
            (&[(0, 99), (0, 99), (0, 1)], false, "certificate 3 of the chain expired on 1970-01-02"),
            (&[(0, 4), (0, 99), (0, 1)], true, "the certificate expired on 1970-01-05"),
        ] {
            assert_eq!(judge(chain), Some((is_refused, format!("{text} 00:00 UTC"))));
        }
    }
}
