//! Judges versions of RPMs for the guards of cores.

use std::cmp::Ordering;

use axum::extract::DefaultBodyLimit;
use axum::routing::post;
use axum::{Json, Router};
use gossamer_guards::calls::{BYTES_MAX, VERDICTS_PATH, VerdictQuery};
use rpm_version::Evr;

pub(crate) fn router() -> Router {
    let verdicts = async |Json(query): Json<VerdictQuery>| Json(query.answer(&compare_with_bound));
    Router::new().route(VERDICTS_PATH, post(verdicts).layer(DefaultBodyLimit::max(BYTES_MAX)))
}

/// A bound without a release stands for all releases. One without an epoch also equals its namesakes that have one.
pub(crate) fn compare_with_bound(version: &str, bound: &str) -> Option<Ordering> {
    let (own_epoch, own, own_release) = Evr::parse_values(version);
    let (epoch, other, release) = Evr::parse_values(bound);
    let has_architecture = [".rpm", ".noarch", ".x86_64", ".aarch64"].iter().any(|end| bound.ends_with(end));
    if has_architecture || bound.matches('-').count() > 1 {
        return None;
    }
    let own_release = if release.is_empty() { "" } else { own_release };
    let rest = Evr::new("", own, own_release).cmp(&Evr::new("", other, release));
    let number = |epoch: &str| if epoch.is_empty() { Some(0) } else { epoch.parse::<u32>().ok() };
    Some(if rest.is_eq() && epoch.is_empty() {
        rest
    } else {
        number(own_epoch)?.cmp(&number(epoch)?).then(rest)
    })
}

#[cfg(test)]
mod tests {
    use super::Ordering::{Equal, Greater, Less};

    #[test]
    fn a_bound_compares_as_in_rpm_and_may_leave_out_the_release_and_the_epoch() {
        for (version, bound, expected) in [
            ("1:5.6.0-2.el9", "5.6.0", Some(Equal)),
            ("5.6.0-2.el9", "0:5.6.0-10.el9", Some(Less)),
            ("1:0.9-1", "1.0", Some(Greater)),
            ("1.0~rc1-1", "1.0", Some(Less)),
            ("1.0-1", "1.0-1.x86_64", None),
            ("1.0-1", "a:1.0", None),
        ] {
            assert_eq!(super::compare_with_bound(version, bound), expected, "{version} {bound}");
        }
    }
}
