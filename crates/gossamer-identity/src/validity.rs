//! The period in which a certificate is valid.

use rustls::pki_types::CertificateDer;
use time::{Duration, OffsetDateTime};

use crate::certificate::Certificate;

/// How far a certificate is backdated, so that a peer whose clock is behind accepts it at once: each clock may be off
/// by five minutes, and two of them by ten.
const BACKDATE_MAX: Duration = Duration::minutes(10);

/// A short life is backdated by at most this part of it; otherwise half of it would already be over.
const BACKDATE_PART: i32 = 10;

/// The validity period of a certificate, both ends included, to the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub not_before: OffsetDateTime,
    pub not_after: OffsetDateTime,
}

impl Validity {
    /// That of any X.509 certificate, if it can be parsed.
    pub fn of_certificate(der: &CertificateDer<'_>) -> Option<Self> {
        Certificate::parse(der).ok().map(|certificate| certificate.validity())
    }

    /// A period that ends `lifetime` after `now` and begins a little before `now`.
    pub fn starting(now: OffsetDateTime, lifetime: std::time::Duration) -> Self {
        let lifetime = Duration::try_from(lifetime).unwrap_or(Duration::MAX);
        let backdate = BACKDATE_MAX.min(lifetime / BACKDATE_PART);
        Self { not_before: now.saturating_sub(backdate), not_after: now.saturating_add(lifetime) }
    }

    /// When the certificate was issued, by the issuer's clock; the inverse of [`starting`](Self::starting), to the
    /// second.
    pub fn issued(&self) -> OffsetDateTime {
        let backdate = BACKDATE_MAX.min(self.lifetime() / (BACKDATE_PART + 1));
        self.not_before.saturating_add(backdate)
    }

    pub fn lifetime(&self) -> Duration {
        self.not_after - self.not_before
    }

    pub fn contains(&self, now: OffsetDateTime) -> bool {
        (self.not_before..=self.not_after).contains(&now)
    }
}
