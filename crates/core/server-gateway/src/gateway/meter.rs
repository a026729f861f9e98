//! The metrics of routed requests. Each thread keeps its series, because finding one by its labels costs more than counting.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use gossamer_oci::PluginName;
use metrics::{Counter, Histogram, counter, histogram};

/// By plugin and outcome.
type Series = BTreeMap<(Option<PluginName>, &'static str), (Counter, Histogram)>;

thread_local! {
    static SERIES: RefCell<Series> = const { RefCell::new(BTreeMap::new()) };
}

pub(super) fn count(plugin: Option<&PluginName>, outcome: &'static str, took: Duration) {
    SERIES.with_borrow_mut(|series| {
        let (requests, seconds) = series.entry((plugin.cloned(), outcome)).or_insert_with(|| {
            let plugin = plugin.map_or("none", PluginName::as_str).to_owned();
            let labels = [("plugin", plugin), ("outcome", outcome.to_owned())];
            (
                counter!("gossamer_gateway_requests_total", &labels),
                histogram!("gossamer_gateway_head_seconds", &labels),
            )
        });
        requests.increment(1);
        seconds.record(took);
    });
}
