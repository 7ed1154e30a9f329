//! The stored form of a series.

use serde_json::json;

use super::*;

/// The JSON of a released series with one band in all places.
fn released(samples: u64, level: f64, band: &str) -> String {
    let history = json!({"samples": samples, "first": time(0), "last": time(DAY)});
    let hours = [band; 24].join(",");
    format!(
        r#"{{"history":{history},"overall":{band},"hours":[{hours}],"level":{level:e},"levels":{band}}}"#
    )
}

#[test]
fn a_released_series_loads_and_keeps_its_fields() {
    let old = released(500, 50.0, "[500,[50.0,1.0,47.0,53.0]]");
    let mut series: Series = serde_json::from_str(&old).unwrap();
    let mut new = json!(series);
    new.as_object_mut().unwrap().remove("patterns");
    assert_eq!(new, serde_json::from_str::<serde_json::Value>(&old).unwrap());
    let mut noise = Noise(1);
    for hour in 25..500 {
        series.observe("x", 50.0 + noise.draw(), time(hour * HOUR));
        assert!(!series.is_disturbed());
    }
    assert!(series.observe("x", 70.0, time(500 * HOUR)).unwrap().weight >= FINDING);
}

#[test]
fn storing_a_series_changes_no_result_at_any_scale() {
    for (mean, scale) in [(0.0, 1e-30), (50.0, 1.0), (-5e12, 1e3), (-1e18, 1e17)] {
        let mut noise = Noise(1);
        let mut kept = Series::default();
        let mut stored = Series::default();
        for second in (0..20 * DAY).step_by(2 * HOUR as usize) {
            let offset = noise.draw() + step(is_work(second), 30.0) + step(second > 18 * DAY, 99.0);
            let value = f64::clamp(mean + scale * offset, -1e18, 1e18);
            let indicator = kept.observe("x", value, time(second));
            assert_eq!(indicator, stored.observe("x", value, time(second)));
            assert!(indicator.is_none_or(|found| (found.weight + found.expected).is_finite()));
            stored = serde_json::from_slice(&serde_json::to_vec(&stored).unwrap()).unwrap();
        }
        let state = format!("{kept:?}");
        assert_eq!(state, format!("{stored:?}"));
        assert!(!state.contains("NaN") && !state.contains("inf"), "{state}");
    }
}

#[test]
fn the_longest_series_fits_its_share_of_a_record() {
    /// Base64 of the bytes that the counters of `Patterns` take more at their maximum.
    const COUNTERS_BYTES: usize = 23;
    let mut full = Series::default();
    for second in (0..20 * DAY).step_by(HOUR as usize) {
        full.observe("x", step(is_work(second), 60.0), time(second));
    }
    full.observe("x", 1e6, time(20 * DAY));
    assert!(full.is_disturbed() && full.patterns.week.has_rhythm());
    let band = format!("[65535,[{}]]", ["-0.0000012345678"; 4].join(","));
    let old = released(u64::MAX, -f64::MIN_POSITIVE, &band);
    let longest = Series { patterns: full.patterns, ..serde_json::from_str(&old).unwrap() };
    let bytes = serde_json::to_vec(&longest).unwrap().len() + COUNTERS_BYTES;
    // The rest of a source takes up to 3,650 bytes, and the name of a series 132.
    let share = (protocol::records::RECORD_BYTES_MAX - 3650) / crate::sources::SERIES_MAX - 132;
    assert!(bytes <= share, "{bytes}");
}
