//! apt on the host: uploads that must leave a suite as it is.

use gossamer_test_stores::packages::{ENDLESS_MEGABYTES, deb, deb_with};
use serde_json::json;

use super::{Instance, as_time_passes};
use crate::Apt;

#[tokio::test(start_paused = true)]
async fn a_bad_upload_leaves_the_suite_as_it_is() {
    let apt = Instance::start::<Apt>().await;
    apt.put("team/upload", deb("demo", "1.0", "")).await.ok();
    let release = async || as_time_passes(apt.get("team/dists/stable/Release")).await.text();
    let before = release().await;

    let good = deb("bad", "1", "");
    let zeros = zstd::encode_all(vec![0; 1 << 20].as_slice(), 1).unwrap().repeat(ENDLESS_MEGABYTES);
    for (query, body, status, cause) in [
        ("", good[..good.len() - 20].to_vec(), 400, "cut off"),
        ("", deb_with("bad", "1", ("data.tar.zst", &zeros)), 400, "inflates too much"),
        ("", deb("demo", "1.0", "other"), 409, "other content"),
        ("?suite=a%20b", good.clone(), 400, "\"a b\""),
        ("?distribution=a", good, 400, "takes suite and component"),
    ] {
        apt.put(&format!("team/upload{query}"), body).await.is_refused(status, cause);
    }
    let settings = json!({ "settings": { "options": { "architectures": "a/b" } } });
    apt.call("PUT", "settings", "team", settings).await.is_refused(400, "amd64,arm64");
    assert_eq!(release().await, before);
}
