//! Generates `metrics.md`, and compares the table of metrics with the code that counts, the alerts and the dashboard.

use std::collections::BTreeSet;
use std::fs;

use gossamer_node::metric::{Kind, METRICS, Metric};

use super::page::{Row, Rows, assert_current, code_list};
use super::source::{SOURCES, Source, root};

const TABLE: &str = "gossamer-node/src/metric/table.rs";

#[test]
fn the_page_of_metrics_is_current() {
    let rows = METRICS.iter().map(row).collect();
    let rows = Rows { kind: "metrics", columns: &["name", "type", "labels", "meaning"], rows };
    assert_current("metrics.md", |page| rows.fill(page));
}

#[test]
fn the_table_has_exactly_the_metrics_that_the_code_counts() {
    let counted: BTreeSet<_> = counting_code().flat_map(|source| source.strings(is_metric)).collect();
    let described = described();
    assert_eq!(described.len(), METRICS.len(), "{TABLE} has a metric twice");
    let missing: Vec<_> = counted.difference(&described).collect();
    assert!(missing.is_empty(), "{TABLE} lacks {missing:?}");
    let gone: Vec<_> = described.difference(&counted).collect();
    assert!(gone.is_empty(), "no code counts {gone:?}");
}

#[test]
fn the_code_counts_each_metric_with_the_type_and_the_labels_of_the_table() {
    let counting_code: Vec<_> = counting_code().collect();
    for metric in METRICS {
        let name = metric.name;
        let sources: Vec<_> = counting_code.iter().filter(|source| source.has_string(name)).collect();
        for kind in [Kind::Counter, Kind::Gauge, Kind::Histogram] {
            let call = format!("{}!(\"{name}\"", kind.as_str());
            let is_called = sources.iter().any(|source| source.text.contains(&call));
            assert!(!is_called || kind == metric.kind, "{name} is a {}", kind.as_str());
        }
        for label in metric.labels {
            let printed = format!("{label}=\\\"");
            let is_set =
                sources.iter().any(|source| source.has_string(label) || source.text.contains(&printed));
            assert!(is_set, "no code gives {name} the label {label}");
        }
    }
}

#[test]
fn the_alerts_the_dashboard_and_the_page_name_only_metrics_that_exist() {
    let described = described();
    for path in
        ["config/monitoring/alerts.yaml", "config/monitoring/dashboard.json", "docs/reference/metrics.md"]
    {
        let text = fs::read_to_string(root().join(path)).unwrap();
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let named: BTreeSet<_> =
            words.map(|word| word.trim_end_matches("_bucket")).filter(|word| is_metric(word)).collect();
        assert!(!named.is_empty(), "{path} names no metric");
        let unknown: Vec<_> = named.difference(&described).collect();
        assert!(unknown.is_empty(), "{path} has {unknown:?}, which no code counts");
    }
}

fn row(Metric { name, kind, labels, help, .. }: &Metric) -> Row {
    let cells = vec![format!("`{name}`"), kind.as_str().to_owned(), code_list(*labels), help.to_string()];
    Row { subject: name.trim_start_matches("gossamer_").to_owned(), cells }
}

fn described() -> BTreeSet<&'static str> {
    METRICS.iter().map(|metric| metric.name).collect()
}

fn counting_code() -> impl Iterator<Item = &'static Source> {
    SOURCES.iter().filter(|source| source.path != TABLE && source.text.contains("\"gossamer_"))
}

/// Whether this looks like the name of a metric: `gossamer_`, and at least two more words.
fn is_metric(text: &str) -> bool {
    text.starts_with("gossamer_")
        && text.matches('_').count() >= 2
        && text.chars().all(|letter| letter.is_ascii_lowercase() || letter.is_ascii_digit() || letter == '_')
}
