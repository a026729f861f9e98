//! What each metric means. The table is the source of the `HELP` lines of `/metrics` and of `docs/reference/metrics.md`.

mod table;

pub use table::METRICS;

/// The description of one metric.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Metric {
    pub name: &'static str,
    pub kind: Kind,
    pub labels: &'static [&'static str],
    pub help: &'static str,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Kind {
    Counter,
    Gauge,
    Histogram,
}

/// Gives the recorder of this process all descriptions. It shows only those of the metrics that were recorded.
pub fn describe_all() {
    for Metric { name, kind, help, .. } in METRICS.iter().copied() {
        match kind {
            Kind::Counter => metrics::describe_counter!(name, help),
            Kind::Gauge => metrics::describe_gauge!(name, help),
            Kind::Histogram => metrics::describe_histogram!(name, help),
        }
    }
}

/// The lines that precede the values of a metric in Prometheus' text format, for code that prints the values itself.
pub fn header(name: &str) -> String {
    match METRICS.iter().find(|metric| metric.name == name) {
        Some(Metric { kind, help, .. }) => format!("# HELP {name} {help}\n# TYPE {name} {}\n", kind.as_str()),
        None => String::new(),
    }
}

impl Kind {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Counter => "counter",
            Self::Gauge => "gauge",
            Self::Histogram => "histogram",
        }
    }
}

const fn counter(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Metric {
    Metric { name, kind: Kind::Counter, labels, help }
}

const fn gauge(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Metric {
    Metric { name, kind: Kind::Gauge, labels, help }
}

const fn histogram(name: &'static str, labels: &'static [&'static str], help: &'static str) -> Metric {
    Metric { name, kind: Kind::Histogram, labels, help }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn a_recorded_metric_is_shown_with_its_help_and_no_other_is_shown() {
        let name = "gossamer_cluster_members";
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            describe_all();
            metrics::gauge!(name).set(3.0);
        });
        let shown = recorder.handle().render();
        assert!(shown.starts_with("# HELP gossamer_cluster_members The live members"), "{shown}");
        assert_eq!(shown.trim_end(), format!("{}{name} 3", header(name)));
    }
}
