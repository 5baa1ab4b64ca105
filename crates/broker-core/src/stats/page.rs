//! The text format of Prometheus.

use std::fmt::Write;

/// What a metric is.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Kind {
    Counter,
    Gauge,
    Histogram,
    Summary,
}

/// A page of metrics, all with the broker's labels.
#[derive(Debug)]
pub(crate) struct Page {
    text: String,
    /// `cluster="...",node_id="...",...`
    common: String,
}

impl Page {
    pub(crate) fn new(common: &[(&str, &str)]) -> Self {
        let mut page = Self { text: String::new(), common: String::new() };
        for (name, value) in common {
            let comma = if page.common.is_empty() { "" } else { "," };
            page.common.push_str(comma);
            write_label(&mut page.common, name, value);
        }
        page
    }

    /// Begins a metric; its samples follow.
    pub(crate) fn metric(&mut self, name: &'static str, kind: Kind, help: &str) -> Metric<'_> {
        let kind = match kind {
            Kind::Counter => "counter",
            Kind::Gauge => "gauge",
            Kind::Histogram => "histogram",
            Kind::Summary => "summary",
        };
        // Writing to a string cannot fail.
        let _ = writeln!(self.text, "# HELP {name} {help}\n# TYPE {name} {kind}");
        Metric { page: self, name }
    }

    /// A metric with one value.
    pub(crate) fn gauge(&mut self, name: &'static str, help: &str, value: impl Into<f64>) {
        self.metric(name, Kind::Gauge, help).add(&[], value);
    }

    pub(crate) fn into_text(self) -> String {
        self.text
    }
}

/// A metric whose samples are added.
#[derive(Debug)]
pub(crate) struct Metric<'p> {
    page: &'p mut Page,
    name: &'static str,
}

impl Metric<'_> {
    /// A sample with these labels.
    pub(crate) fn add(&mut self, labels: &[(&str, &str)], value: impl Into<f64>) {
        self.sample("", labels, value.into());
    }

    /// All samples of a histogram: `counts` has one bucket for each of the `bounds`, and a last one for larger values.
    pub(crate) fn add_histogram(&mut self, labels: &[(&str, &str)], bounds: &[f64], counts: &[u64], sum: f64) {
        let mut total = 0;
        for (index, count) in counts.iter().enumerate() {
            total += count;
            let bound = bounds.get(index).map_or_else(|| "+Inf".to_owned(), |bound| format!("{bound:?}"));
            let labels: Vec<_> = labels.iter().copied().chain([("le", bound.as_str())]).collect();
            self.sample("_bucket", &labels, total as f64);
        }
        self.add_summary(labels, total, sum);
    }

    /// The count and sum of a summary.
    pub(crate) fn add_summary(&mut self, labels: &[(&str, &str)], count: u64, sum: f64) {
        self.sample("_count", labels, count as f64);
        self.sample("_sum", labels, sum);
    }

    fn sample(&mut self, suffix: &str, labels: &[(&str, &str)], value: f64) {
        let Page { text, common } = &mut *self.page;
        text.push_str(self.name);
        text.push_str(suffix);
        text.push('{');
        text.push_str(common);
        for (name, value) in labels {
            text.push(',');
            write_label(text, name, value);
        }
        let _ = writeln!(text, "}} {value}");
    }
}

/// Joins pages. The format requires that a metric is declared once, and that its samples are together.
pub(crate) fn merge(mut pages: Vec<String>) -> String {
    if pages.len() == 1 {
        return pages.swap_remove(0);
    }
    let (mut metrics, mut current): (Vec<(&str, String)>, _) = (Vec::new(), 0);
    for page in &pages {
        let mut lines = page.split_inclusive('\n');
        while let Some(line) = lines.next() {
            if line.starts_with("# HELP ") {
                let kind = lines.next().unwrap_or_default();
                current = metrics.iter().position(|(help, _)| *help == line).unwrap_or(metrics.len());
                if current == metrics.len() {
                    metrics.push((line, [line, kind].concat()));
                }
            } else if let Some((_, text)) = metrics.get_mut(current) {
                text.push_str(line);
            }
        }
    }
    metrics.into_iter().map(|(_, text)| text).collect()
}

fn write_label(text: &mut String, name: &str, value: &str) {
    text.push_str(name);
    text.push_str("=\"");
    for character in value.chars() {
        match character {
            '"' | '\\' => text.extend(['\\', character]),
            '\n' => text.push_str("\\n"),
            _ => text.push(character),
        }
    }
    text.push('"');
}

/// Labels of the store's metrics.
pub(crate) const PLACE: [(&str, &str); 2] = [("storage_type", "local"), ("storage_medium", "disk")];

pub(crate) fn flag(value: bool) -> &'static str {
    if value { "true" } else { "false" }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_look_as_prometheus_reads_them() {
        let mut page = Page::new(&[("cluster", "C")]);
        page.metric("size", Kind::Histogram, "Sizes").add_histogram(
            &[("topic", "a\"b\\")],
            &[1.0, 2.5],
            &[1, 0, 2],
            9.0,
        );
        page.gauge("topics", "Topics", 3);
        let expected = r#"# HELP size Sizes
# TYPE size histogram
size_bucket{cluster="C",topic="a\"b\\",le="1.0"} 1
size_bucket{cluster="C",topic="a\"b\\",le="2.5"} 1
size_bucket{cluster="C",topic="a\"b\\",le="+Inf"} 3
size_count{cluster="C",topic="a\"b\\"} 3
size_sum{cluster="C",topic="a\"b\\"} 9
# HELP topics Topics
# TYPE topics gauge
topics{cluster="C"} 3
"#;
        assert_eq!(page.into_text(), expected);
    }
}
