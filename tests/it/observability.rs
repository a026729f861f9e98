//! Traces, metrics, the access and audit logs, and what ships for Prometheus and Grafana.

use std::process::Command;
use std::sync::{Arc, Mutex};

use axum::body::Bytes;
use axum::http::HeaderMap;
use gossamer_tests::mesh::{Environment, TestMesh};
use gossamer_tests::oci::Artifact;
use gossamer_tests::tool;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use prost::Message as _;
use reqwest::Method;
use serde_json::{Value, json};

use crate::PROGRAMS;

const MONITORING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../config/monitoring");

/// With its resource, as text.
type Spans = Arc<Mutex<Vec<(String, Span)>>>;

async fn mesh_with(variables: &[&str]) -> TestMesh {
    let enter = ["env"].iter().chain(variables).map(|word| (*word).to_owned()).collect();
    TestMesh::start_at(PROGRAMS, "", Environment { ip: "127.0.0.1".to_owned(), enter }).await
}

async fn collector() -> (String, Spans) {
    let spans = Spans::default();
    let kept = Arc::clone(&spans);
    let take = async move |headers: HeaderMap, body: Bytes| {
        assert_eq!(headers["x-tenant"], "blue");
        for all in ExportTraceServiceRequest::decode(body).unwrap().resource_spans {
            let resource = format!("{:?}", all.resource);
            kept.lock().unwrap().extend(
                all.scope_spans
                    .into_iter()
                    .flat_map(|scope| scope.spans)
                    .map(|span| (resource.clone(), span)),
            );
        }
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let variable = format!("OTEL_EXPORTER_OTLP_ENDPOINT=http://{}", listener.local_addr().unwrap());
    tokio::spawn(
        axum::serve(listener, axum::Router::new().route("/v1/traces", axum::routing::post(take)))
            .into_future(),
    );
    (variable, spans)
}

#[tokio::test(flavor = "multi_thread")]
async fn one_trace_leads_from_an_upload_to_the_handler_of_its_event() {
    let (endpoint, spans) = collector().await;
    let mut mesh =
        mesh_with(&[&endpoint, "OTEL_EXPORTER_OTLP_HEADERS=x-tenant=blue", "OTEL_BSP_SCHEDULE_DELAY=600000"])
            .await
            .plugin("static")
            .await;
    let (trace, caller) = ("4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7");
    let upload = mesh
        .request(Method::PUT, "/artifacts/static/docs/file/a")
        .header("traceparent", format!("00-{trace}-{caller}-01"));
    upload.body("a").send().await.unwrap().error_for_status().unwrap();
    mesh.until("the event is handled", async || crate::events::handled(&mesh) == ["a"]).await;
    // What has not been sent yet is sent before a process ends.
    assert!(mesh.process("static-1").stop().success() && mesh.core().stop().success());
    let spans = spans.lock().unwrap();
    let handler = spans
        .iter()
        .find(|(_, span)| span.name == "process manifest-put" && hex::encode(&span.trace_id) == trace);
    let way: Vec<_> = std::iter::successors(handler, |(_, child)| {
        spans.iter().find(|(_, span)| span.span_id == child.parent_span_id)
    })
    .collect();
    let shown = way.iter().rev().map(|(resource, span)| {
        (
            ["gossamer-core", "gossamer-static"].into_iter().find(|name| resource.contains(name)).unwrap(),
            span.name.as_str(),
        )
    });
    let expected = [
        ("gossamer-core", "PUT /artifacts"),
        ("gossamer-static", "PUT /artifacts"),
        ("gossamer-core", "POST /v2"),
        ("gossamer-static", "process manifest-put"),
    ];
    assert_eq!(shown.collect::<Vec<_>>(), expected);
    assert_eq!(hex::encode(&way[3].1.parent_span_id), caller);
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_are_counted_and_logged_and_changes_are_audited_without_secrets() {
    let mut mesh = mesh_with(&[
        "GOSSAMER_LOG=info,access=debug",
        "OTEL_TRACES_EXPORTER=otlp",
        "OTEL_EXPORTER_OTLP_PROTOCOL=grpc",
    ])
    .await;
    let digest = mesh.push("team/app", "1", &Artifact::file("a", "a")).await;
    mesh.get("/v2/team/app/manifests/2?key=swordfish").await;
    let token = mesh.token("static", &["*"]).await;
    mesh.request(Method::DELETE, &format!("/api/v1/tokens/{token}")).send().await.unwrap();
    let metrics = mesh.get("/metrics").await.text().await.unwrap();
    for line in [
        r#"gossamer_v2_requests_total{method="GET",object="manifest",status="404"} 1"#,
        r#"gossamer_v2_request_seconds_count{method="PUT",object="upload"} 2"#,
    ] {
        assert!(metrics.lines().any(|known| known == line), "{line} is not in {metrics}");
    }
    let log = mesh.core().logged();
    assert!(
        !log.contains("swordfish") && !log.contains(&token) && log.contains("use http/protobuf"),
        "{log}"
    );
    let of = |target: &str| {
        log.lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|line| line["target"] == target && line["message"] != "Committed")
            .collect::<Vec<_>>()
    };
    let audit: Vec<_> = of("audit")
        .iter()
        .map(|line| json!([line["principal"], line["method"], line["path"], line["status"], line["digest"]]))
        .collect();
    let expected = json!([
        ["anonymous", "PUT", "/v2/team/app/manifests/1", 201, digest],
        ["anonymous", "POST", "/api/v1/tokens", 201, null],
        ["anonymous", "DELETE", "/api/v1/tokens/{id}", 400, null]
    ]);
    assert_eq!(json!(audit), expected);
    assert!(of("audit")[1]["change"].as_str().unwrap().ends_with("for plugin/static"));
    assert!(of("access").iter().any(|line| line["path"] == "/v2/team/app/manifests/2"
        && line["status"] == 404
        && line["client"].is_string()));
}

/// Each lasts while its project moves from one instance to another, and ends with its cause.
fn alerts_of_jobs() -> Value {
    let mut series = Vec::new();
    let mut tests = Vec::new();
    for (name, metric, severity, summary) in [
        ("GossamerJobsFailed", "failed_runs", "warning", "Runs of the project demo have failed"),
        ("GossamerJobsOverdue", "overdue_runs", "warning", "Runs of the project demo are overdue"),
        ("GossamerJobsStopped", "project_stopped", "critical", "Jobs of the project demo cannot start"),
        (
            "GossamerJobsNotificationsFailing",
            "failing_channels",
            "warning",
            "Notifications of the project demo do not arrive",
        ),
    ] {
        for (instance, values) in [("a", "1x19 0x20"), ("b", "_x20 1x9 0x10")] {
            let labelled = format!("gossamer_jobs_{metric}{{instance={instance:?}, project=\"demo\"}}");
            series.push(json!({ "series": labelled, "values": values }));
        }
        let annotations = json!({ "summary": summary, "description": "See gossamer job status --project demo and gossamer doctor." });
        let alert = json!({ "exp_labels": { "project": "demo", "severity": severity }, "exp_annotations": annotations });
        tests.push(json!({ "eval_time": "20m", "alertname": name, "exp_alerts": [alert] }));
        tests.push(json!({ "eval_time": "31m", "alertname": name, "exp_alerts": [] }));
    }
    json!({ "interval": "1m", "input_series": series, "alert_rule_test": tests })
}

#[test]
fn promtool_accepts_alerts_and_panels_and_an_alert_fires() {
    let Some(promtool) = tool::find("promtool") else { return };
    let directory = tempfile::tempdir().unwrap();
    let dashboard: Value =
        serde_json::from_str(&std::fs::read_to_string(format!("{MONITORING}/dashboard.json")).unwrap())
            .unwrap();
    let queries = dashboard["panels"].as_array().unwrap().iter().map(|panel| {
        json!({ "record": format!("panel{}", panel["id"]), "expr": panel["targets"][0]["expr"].as_str().unwrap().replace("$__rate_interval", "5m") })
    });
    let series = |status, values| json!({ "series": format!("gossamer_v2_requests_total{{instance=\"a\", status=\"{status}\"}}"), "values": values });
    let annotations = json!({ "summary": "More than 2 % of the requests to /v2 fail on a", "description": "See /readyz?verbose and gossamer doctor." });
    let expected =
        |at, alerts| json!({ "eval_time": at, "alertname": "GossamerRegistryErrors", "exp_alerts": alerts });
    let test = json!({
        "interval": "1m", "input_series": [series(200, "0+100x30"), series(503, "0+0x10 10+10x19")],
        "alert_rule_test": [expected("9m", json!([])), expected("25m", json!([{ "exp_labels": { "instance": "a", "severity": "critical" }, "exp_annotations": annotations }]))],
    });
    let alerts = format!("{MONITORING}/alerts.yaml");
    for (name, content) in [
        ("panels", json!({ "groups": [{ "name": "panels", "rules": queries.collect::<Vec<_>>() }] })),
        ("test", json!({ "rule_files": [alerts], "tests": [test, alerts_of_jobs()] })),
    ] {
        std::fs::write(directory.path().join(name), content.to_string()).unwrap();
    }
    for arguments in [&["check", "rules", &alerts, "panels"][..], &["test", "rules", "test"]] {
        tool::run(Command::new(&promtool).args(arguments).current_dir(&directory));
    }
}
