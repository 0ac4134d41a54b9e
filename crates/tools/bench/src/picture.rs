//! The chart of a benchmark: one row per measurement, on a logarithmic scale.

use std::fmt::Write as _;

use super::{Measurement, Measurements};

/// The widths of the name column, the plot and the rate column.
const WIDTHS: [f64; 3] = [410.0, 430.0, 120.0];

/// Height of everything above the first row.
const TOP: f64 = 72.0;

const ROW_HEIGHT: f64 = 26.0;

impl Measurements {
    /// Draws the latencies as SVG.
    pub fn to_svg(&self) -> String {
        let [names, plot, rates] = WIDTHS;
        let width = names + plot + rates;
        let bottom = TOP + ROW_HEIGHT * self.measurements.len() as f64;
        let scale = Scale::new(&self.measurements);
        let mut svg = format!(
            r##"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {width} {height}"
     font-family="sans-serif" font-size="12">
<rect width="100%" height="100%" fill="#fff"/>
<text x="10" y="20" font-size="14">{}</text>
<text x="10" y="40" fill="#555">Latency in ms. Bar: median to 99th percentile. Line: up to the maximum.</text>
"##,
            escaped(&self.setting),
            height = bottom + 10.0,
        );
        for power in scale.first..=scale.last {
            let ms = 10_f64.powi(power);
            let x = scale.x(10_f64.powi(power));
            // Writing to a String cannot fail.
            let _ = writeln!(
                svg,
                r##"<path d="M{x:.1} {TOP}V{bottom}" stroke="#ddd"/>
<text x="{x:.1}" y="{}" text-anchor="middle">{ms}</text>"##,
                TOP - 6.0
            );
        }
        for (row, measurement) in self.measurements.iter().enumerate() {
            svg.push_str(&draw_row(measurement, &scale, TOP + ROW_HEIGHT * row as f64));
        }
        svg.push_str("</svg>\n");
        svg
    }
}

/// Draws a measurement as a row whose upper edge is at `top`.
fn draw_row(measurement: &Measurement, scale: &Scale, top: f64) -> String {
    let [p50, p99, max] = [measurement.p50_ms, measurement.p99_ms, measurement.max_ms].map(|ms| scale.x(ms));
    let middle = top + ROW_HEIGHT / 2.0;
    let text = top + ROW_HEIGHT / 2.0 + 4.0;
    let rate = measurement.per_second.map_or_else(String::new, |rate| format!("{rate:.0}/s"));
    format!(
        r##"<text x="10" y="{text}">{name}</text>
<path d="M{p50:.1} {middle}H{max:.1}" stroke="#27608b"/>
<rect x="{p50:.1}" y="{bar}" width="{width:.1}" height="12" fill="#27608b"/>
<text x="{end}" y="{text}" text-anchor="end">{rate}</text>
"##,
        name = escaped(&measurement.name),
        bar = middle - 6.0,
        width = (p99 - p50).max(2.0),
        end = WIDTHS.iter().sum::<f64>() - 10.0,
    )
}

/// A logarithmic scale between two powers of ten, in ms.
struct Scale {
    first: i32,
    last: i32,
}

impl Scale {
    /// Selects the smallest scale that covers all latencies.
    fn new(measurements: &[Measurement]) -> Self {
        let latencies = measurements.iter().flat_map(|measurement| [measurement.p50_ms, measurement.max_ms]);
        let powers = latencies.filter(|ms| *ms > 0.0).map(f64::log10);
        let (low, high) = powers.fold((f64::MAX, f64::MIN), |(low, high), it| (low.min(it), high.max(it)));
        if low > high {
            return Self { first: 0, last: 1 };
        }
        let first = low.floor() as i32;
        Self { first, last: (high.ceil() as i32).max(first + 1) }
    }

    /// The horizontal position of a latency.
    fn x(&self, ms: f64) -> f64 {
        let [names, plot, _] = WIDTHS;
        let part = (ms.log10() - f64::from(self.first)) / f64::from(self.last - self.first);
        names + plot * part.clamp(0.0, 1.0)
    }
}

/// Escapes a string for XML.
fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn latencies_are_drawn_on_a_logarithmic_scale() {
        let samples = [1, 1, 10, 100].map(Duration::from_millis);
        let measurement = Measurement::from_samples("a < b", &samples);
        let scale = Scale::new(std::slice::from_ref(&measurement));
        assert_eq!((scale.first, scale.last), (0, 2));
        let [names, plot, _] = WIDTHS;
        assert_eq!(
            [0.0, 1.0, 10.0, 100.0, 1e9].map(|ms| scale.x(ms) - names),
            [0.0, 0.0, plot / 2.0, plot, plot]
        );
        let svg = Measurements { setting: "A & B".to_owned(), measurements: vec![measurement] }.to_svg();
        assert!(svg.contains("A &amp; B") && svg.contains(">a &lt; b</text>"), "{svg}");
        assert!(svg.contains(r#"<path d="M410.0 85H840.0""#), "{svg}");
    }

    #[test]
    fn a_report_without_measurements_has_a_scale() {
        let scale = Scale::new(&[]);
        assert_eq!((scale.first, scale.last), (0, 1));
    }
}
