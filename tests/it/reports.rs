//! The policies of a core read blobs and the time.

use gossamer_tests::oci::{self, Artifact};
use reqwest::Method;

use crate::governed::{self, explain, explain_in_words, request};

const POLICY: &str = r#"package admission
default output := {"action": "forward"}

# METADATA
# title: the report has expired
output := {"action": "deny", "reason": rego.metadata.rule().title} if {
	input.access.action == "pull"
	[layer] := oci.manifest($"app:{input.access.tag}").content.layers
	report := json.unmarshal(oci.blob($"app@{layer.digest}"))
	time.parse_rfc3339_ns(report.until) < time.now_ns()
}
"#;

#[tokio::test(flavor = "multi_thread")]
async fn admission_reads_a_report_and_explain_shows_what_it_read() {
    let rules = r#"{ principals = ["authenticated"], repositories = ["**"], actions = ["*"] }"#;
    let mesh = governed::start(rules, Some(POLICY)).await;
    let (path, large) = ("/v2/app/manifests/1", " ".repeat((1 << 20) + 1));
    let expired = r#"{"until": "2001-01-01T00:00:00Z"}"#;
    for (report, status) in [(r#"{"until": "2201-01-01T00:00:00Z"}"#, 200), (&large, 500), (expired, 403)] {
        for blob in ["", report] {
            oci::put_blob(mesh.client(), &mesh.base(), "app", blob.as_bytes()).await;
        }
        let (config_type, layer_type) = ("application/vnd.example.config", "application/json");
        let manifest = Artifact { config_type, layer_type, ..Artifact::file("f", report) }.manifest();
        let push = request(&mesh, "ann", Method::PUT, path).body(manifest.to_string());
        let push = push.header("content-type", manifest["mediaType"].as_str().unwrap());
        assert_eq!(push.send().await.unwrap().status(), 201);
        assert_eq!(request(&mesh, "ann", Method::GET, path).send().await.unwrap().status(), status);
    }
    let refused = request(&mesh, "ann", Method::GET, path).send().await.unwrap();
    let id = refused.headers()["gossamer-decision"].to_str().unwrap();
    assert_eq!(explain(&mesh, &[id])["replay"]["equal"], true);
    let words = explain_in_words(&mesh, &[id]);
    let blob = format!("oci.blob(\"app@{}\") → {} bytes", oci::digest(expired.as_bytes()), expired.len());
    for expected in ["the report has expired", &blob, "time.now_ns() → "] {
        assert!(words.contains(expected), "{words}");
    }
}
