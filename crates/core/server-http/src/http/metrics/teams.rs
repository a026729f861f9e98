//! Leaves out the series whose labels can name a team. Pure.

/// Tells what belongs to teams.
pub(super) struct Owners<'a> {
    /// Whether a team owns the repositories with this prefix.
    pub(super) owns_prefix: &'a dyn Fn(&str) -> bool,
    /// Whether this sink is that of a webhook in the catalog which belongs to no team.
    pub(super) is_of_registry: &'a dyn Fn(&str) -> bool,
}

pub(super) fn leave_out(metrics: &str, owners: &Owners<'_>) -> String {
    let is_shown =
        |line: &&str| line.starts_with('#') || !labels(line).any(|label| names_team(label, owners));
    metrics.split_inclusive('\n').filter(is_shown).collect()
}

/// The values that matter here are names, which have neither quotes nor commas.
fn labels(line: &str) -> impl Iterator<Item = (&str, &str)> {
    let labels =
        line.split_once('{').and_then(|(_, rest)| rest.rsplit_once('}')).map_or("", |(labels, _)| labels);
    let pairs = labels.split(',').filter_map(|label| label.split_once('='));
    pairs.map(|(name, value)| (name, value.trim_matches('"')))
}

fn names_team((name, value): (&str, &str), owners: &Owners<'_>) -> bool {
    match name {
        // The quota of the whole registry has no name.
        "below" => !value.is_empty(),
        "cache" => (owners.owns_prefix)(value),
        "upstream" => value.strip_prefix("cache/").is_some_and(owners.owns_prefix),
        // The sink of a webhook in the catalog is called `NAME--ID`. Its series outlast it, and may be a team's then.
        "plugin" | "sink" => {
            value.starts_with("sink:") && value.contains("--") && !(owners.is_of_registry)(value)
        }
        _ => false,
    }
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
            (r#"gossamer_events_due{plugin="sink:audit-log--0a1b"} 1"#, true),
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
        let owners = Owners {
            owns_prefix: &|prefix| prefix.starts_with("shop/"),
            is_of_registry: &|sink| sink == "sink:audit-log--0a1b",
        };
        assert_eq!(leave_out(&all, &owners), shown);
    }
}
