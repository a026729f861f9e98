//! `GET /api/v1/traffic`: how many requests the cores have answered. It reads the metrics, so nothing is counted twice.

use std::sync::Arc;

use axum::Json;
use axum::extract::State;
use gossamer_server_api::{Fields, api};
use gossamer_wire::Role;
use http::request::Parts;

use super::{Admin, other_cores};
use crate::http::metrics;

pub(super) async fn show(State(admin): State<Arc<Admin>>, head: Parts) -> Json<api::Traffic> {
    let own = metrics::rendered().map(|text| count(admin.cluster.node().to_string(), &text));
    let others = other_cores::ask::<api::Traffic>(&admin.cluster, &head).await.found;
    let cores: Vec<_> = own.into_iter().chain(others.into_iter().flat_map(|other| other.cores)).collect();
    let view = admin.cluster.view();
    let all = view.having(&Role::Core).map(|core| core.node.to_string());
    let unheard = all.filter(|node| cores.iter().all(|core| core.node != *node)).collect();
    Json(Fields::<api::Traffic> { cores, unheard }.build())
}

fn count(node: String, metrics: &str) -> api::CoreTraffic {
    let mut traffic = api::CoreTraffic::default();
    for (name, labels, value) in metrics.lines().filter_map(sample) {
        let (sum, has_failed) = match (name, label(labels, "plugin")) {
            ("gossamer_v2_requests_total", _) => {
                (&mut traffic.registry, label(labels, "status").is_some_and(|status| status.starts_with('5')))
            }
            ("gossamer_gateway_requests_total", Some(plugin)) if plugin != "none" => (
                traffic.plugins.entry(plugin.to_owned()).or_default(),
                label(labels, "outcome") == Some("failed"),
            ),
            _ => continue,
        };
        sum.requests += value;
        sum.failures += if has_failed { value } else { 0 };
    }
    traffic.node = node;
    traffic
}

/// The name, labels and value of a counter.
fn sample(line: &str) -> Option<(&str, &str, u64)> {
    let (name, rest) = line.split_once('{')?;
    let (labels, value) = rest.rsplit_once("} ")?;
    Some((name, labels, value.parse().ok()?))
}

/// No label of these counters has a comma or a quote.
fn label<'a>(labels: &'a str, name: &str) -> Option<&'a str> {
    labels.split(',').find_map(|pair| pair.strip_prefix(name)?.strip_prefix("=\"")?.strip_suffix('"'))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn requests_and_failures_are_summed_by_plugin() {
        let metrics = r#"# TYPE gossamer_gateway_requests_total counter
gossamer_gateway_requests_total{plugin="yum",outcome="blob"} 5
gossamer_gateway_requests_total{plugin="yum",outcome="failed"} 2
gossamer_gateway_requests_total{plugin="none",outcome="refused"} 9
gossamer_gateway_head_seconds_count{plugin="yum",outcome="blob"} 5
gossamer_v2_requests_total{method="GET",object="blob",status="404"} 3
gossamer_v2_requests_total{method="GET",object="blob",status="503"} 1"#;
        let expected = json!({
            "node": "a",
            "registry": { "requests": 4, "failures": 1 },
            "plugins": { "yum": { "requests": 7, "failures": 2 } },
        });
        assert_eq!(json!(super::count("a".to_owned(), metrics)), expected);
    }
}
