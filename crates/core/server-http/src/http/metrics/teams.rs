//! Leaves out the series whose labels can name a team. Pure.

/// The name of a webhook is cut at this length in that of its sink, which may then be the team's alone.
const CUT_AT: usize = 26;

/// `is_owned` says whether a team owns the repositories with a prefix.
pub(super) fn leave_out(metrics: &str, is_owned: &dyn Fn(&str) -> bool) -> String {
    let is_shown =
        |line: &&str| line.starts_with('#') || !labels(line).any(|label| names_team(label, is_owned));
    metrics.split_inclusive('\n').filter(is_shown).collect()
}

/// The values that matter here are names, which have neither quotes nor commas.
fn labels(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let labels =
        line.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}')).map_or("", |(labels, _)| labels);
    let pairs = labels.split(',').filter_map(|label| label.split_once('='));
    pairs.map(|(name, value)| (name, value.trim_matches('"')))
}

fn names_team((name, value): (&str, &str), is_owned: &dyn Fn(&str) -> bool) -> bool {
    match name {
        // The quota of the whole registry has no name.
        "below" => !value.is_empty(),
        "cache" => is_owned(value),
        "upstream" => value.strip_prefix("cache/").is_some_and(is_owned),
        "plugin" | "sink" => value.strip_prefix("sink:").is_some_and(is_of_catalog),
        _ => false,
    }
}

/// The sink of a webhook in the catalog is called `TEAM-NAME--ID`. Its series outlast it, so only that name can tell.
fn is_of_catalog(sink: &str) -> bool {
    sink.rsplit_once("--").is_some_and(|(name, _)| name.contains('-') || name.len() >= CUT_AT)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotas_webhooks_and_caches_of_teams_are_left_out_and_nothing_else() {
        let lines = [
            ("# TYPE gossamer_registry_quota_used gauge", true),
            (r#"gossamer_registry_quota_used{below="shop",what="bytes"} 1"#, false),
            (r#"gossamer_registry_quota_used{below="",what="bytes"} 1"#, true),
            (r#"gossamer_sinks_deliveries_total{sink="sink:shop-chat--0a1b",outcome="later"} 1"#, false),
            (r#"gossamer_fanout_lag_seconds_bucket{plugin="sink:shop-chat--0a1b",le="1"} 1"#, false),
            (r#"gossamer_events_due{plugin="sink:audit--0a1b"} 1"#, true),
            (r#"gossamer_events_due{plugin="sink:of-the-file"} 1"#, true),
            (r#"gossamer_events_due{plugin="npm"} 1"#, true),
            (r#"gossamer_cache_stored_bytes{cache="shop/hub"} 1"#, false),
            (r#"gossamer_upstream_requests_total{upstream="cache/shop/hub",outcome="failed"} 1"#, false),
            (r#"gossamer_upstream_requests_total{upstream="cache/hub",outcome="failed"} 1"#, true),
            ("gossamer_events_log_bytes 1", true),
        ];
        let all: String = lines.iter().map(|(line, _)| format!("{line}\n")).collect();
        let shown: String =
            lines.iter().filter(|(_, is_shown)| *is_shown).map(|(line, _)| format!("{line}\n")).collect();
        assert_eq!(leave_out(&all, &|prefix| prefix.starts_with("shop/")), shown);
    }
}
