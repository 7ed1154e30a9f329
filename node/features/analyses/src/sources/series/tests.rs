use std::f64::consts::TAU;

use super::*;
use crate::sources::FINDING;

mod stored;

/// Times are in seconds since a Monday's midnight.
const HOUR: u64 = 3600;
const DAY: u64 = 24 * HOUR;
const SEEDS: u64 = 3;

fn time(second: u64) -> Time {
    Time::of_day(20_003).plus_ms(second * 1000)
}

/// Normal noise with a deviation of 1.
struct Noise(u64);

impl Noise {
    fn draw(&mut self) -> f64 {
        (-2.0 * self.uniform().ln()).sqrt() * (TAU * self.uniform()).cos()
    }

    fn uniform(&mut self) -> f64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb) as f64 / u64::MAX as f64
    }
}

/// The findings and incidents of one series.
#[derive(Debug, Default)]
struct Reported {
    findings: Vec<u64>,
    opened: Vec<u64>,
    /// The bases of the findings, each once.
    bases: Vec<String>,
    is_open: bool,
}

impl Reported {
    fn has(&self, basis: &str) -> bool {
        self.bases.iter().any(|known| known == basis)
    }
}

/// Samples `value(second, noise)` with each seed.
#[track_caller]
fn check(
    pause: u64,
    end: u64,
    mut value: impl FnMut(u64, f64) -> f64,
    holds: impl Fn(&Reported) -> bool,
) {
    for seed in 0..SEEDS {
        let mut noise = Noise(seed * DAY + pause);
        let mut series = Series::default();
        let mut reported = Reported::default();
        for second in (0..end).step_by(pause as usize) {
            let indicator = series.observe("x", value(second, noise.draw()), time(second));
            if let Some(finding) = indicator.filter(|indicator| indicator.weight >= FINDING) {
                assert!(series.is_disturbed());
                reported.findings.push(second);
                reported.opened.extend((!reported.is_open).then_some(second));
                if !reported.has(&finding.basis) {
                    reported.bases.push(finding.basis);
                }
            }
            reported.is_open = series.is_disturbed();
        }
        assert!(holds(&reported), "pause {pause}, seed {seed}: {reported:?}");
    }
}

fn days(second: u64) -> f64 {
    second as f64 / DAY as f64
}

fn wave(second: u64) -> f64 {
    (TAU * days(second)).sin()
}

fn step(is_up: bool, height: f64) -> f64 {
    if is_up { height } else { 0.0 }
}

fn is_work(second: u64) -> bool {
    second / DAY % 7 < 5 && (8 * HOUR + 1800..18 * HOUR).contains(&(second % DAY))
}

#[test]
fn plain_noise_opens_no_incident() {
    for pause in [1, 300, HOUR, DAY] {
        check(pause, 3000 * pause, |_, noise| 50.0 + noise, |reported| reported.opened.is_empty());
    }
}

#[test]
fn separate_spikes_are_separate_incidents() {
    for (pause, apart) in [(1, 1800), (60, 3 * HOUR), (300, DAY), (HOUR, 2 * DAY)] {
        let spikes = [500 * pause, 500 * pause + apart];
        let value = |second, noise| 50.0 + noise + step(spikes.contains(&second), 20.0);
        check(pause, spikes[1] + apart, value, |reported| {
            reported.opened == spikes && !reported.is_open
        });
    }
}

#[test]
fn a_spike_soon_after_another_is_a_finding_of_the_same_incident() {
    let spikes = [1000 * 60, 1002 * 60];
    let value = |second, noise| 50.0 + noise + step(spikes.contains(&second), 20.0);
    check(60, DAY, value, |reported| {
        reported.findings.starts_with(&spikes) && reported.opened.len() == 1
    });
}

#[test]
fn a_lasting_shift_is_one_incident_that_ends() {
    for pause in [1, 300, HOUR] {
        for shift in [3.0, -8.0, 500.0] {
            let value = |second, noise| 50.0 + noise + step(second >= 1000 * pause, shift);
            check(pause, 4000 * pause, value, |reported| {
                reported.opened.len() == 1 && !reported.is_open
            });
        }
    }
}

#[test]
fn a_shift_of_a_daily_wave_is_one_incident_that_ends() {
    for pause in [600, HOUR] {
        let value = |second, noise| 10.0 * wave(second) + noise + step(second >= 20 * DAY, 30.0);
        check(pause, 45 * DAY, value, |reported| {
            reported.opened == [20 * DAY] && !reported.is_open
        });
    }
}

#[test]
fn a_value_that_stays_constant_becomes_normal() {
    for deviation in [0.0, 1.0] {
        let value = |second, noise| step(second < DAY, 50.0 + deviation * noise);
        check(60, 4 * DAY, value, |reported| reported.opened == [DAY] && !reported.is_open);
    }
}

#[test]
fn a_filling_disk_is_one_incident() {
    for pause in [300, HOUR] {
        for start in [0, 6 * DAY + HOUR] {
            for deviation in [0.0, 0.05, 1.0] {
                let value = |second: u64, noise| {
                    30.0 + 2.0 * days(second.saturating_sub(start)) + deviation * noise
                };
                check(pause, start + 16 * DAY, value, |reported| {
                    reported.opened.len() == 1 && reported.has("drift") && reported.is_open
                });
            }
        }
    }
}

#[test]
fn a_drift_of_a_few_bytes_on_a_large_disk_is_found_and_ends() {
    let value = |second: u64, noise| 5e12 + second.min(3 * DAY) as f64 + 100.0 * noise;
    check(300, 7 * DAY, value, |reported| reported.findings == [30 * HOUR] && !reported.is_open);
}

#[test]
fn a_drift_under_a_daily_wave_is_found() {
    let value = |second, noise| 10.0 * wave(second) + days(second) + noise;
    check(900, 14 * DAY, value, |reported| reported.has("drift") && reported.opened.len() == 1);
}

#[test]
fn a_daily_wave_and_a_random_walk_are_no_drift() {
    for pause in [600, HOUR] {
        check(
            pause,
            30 * DAY,
            |second, noise| 20.0 * wave(second) + noise,
            |reported| reported.opened.is_empty(),
        );
        let mut position = 0.0;
        let walk = |_, noise| {
            position += noise;
            position
        };
        check(pause, 30 * DAY, walk, |reported| !reported.has("drift"));
    }
}

#[test]
fn a_disk_that_is_cleaned_regularly_opens_no_incident() {
    for period in [2 * HOUR, 6 * HOUR, DAY] {
        let value = |second, noise| 500.0 + 100.0 * days(second % period) + 0.1 * noise;
        check(600, 20 * DAY, value, |reported| reported.opened.is_empty());
    }
}

#[test]
fn the_daily_start_of_work_becomes_normal() {
    let value = |second, noise| 20.0 + noise + step(is_work(second % DAY), 60.0);
    check(60, 13 * DAY, value, |reported| reported.opened.iter().all(|&second| second < 3 * DAY));
}

#[test]
fn a_stuck_sensor_is_one_incident_each_time() {
    for pause in [1, 300, HOUR] {
        let value = |second, noise| {
            let sample = second / pause;
            if (1000..1200).contains(&(sample % 1500)) {
                50.0 + step(sample > 1500, 0.3)
            } else {
                50.0 + noise
            }
        };
        check(pause, 3500 * pause, value, |reported| {
            reported.opened == [1012 * pause, 2512 * pause]
                && reported.has("stuck")
                && !reported.is_open
        });
    }
}

#[test]
fn a_series_that_is_often_constant_is_not_stuck() {
    for deviation in [0.0, 0.3, 0.6, 2.0] {
        check(
            60,
            2 * DAY,
            |_, noise| (deviation * noise).round(),
            |reported| !reported.has("stuck"),
        );
    }
    let idle_at_night = |second, noise| step(second % DAY > 8 * HOUR, 50.0 + noise);
    check(300, 10 * DAY, idle_at_night, |reported| !reported.has("stuck"));
}

#[test]
fn weekends_become_normal_and_a_value_of_the_wrong_day_is_a_finding() {
    let sunday = 20 * DAY + 12 * HOUR;
    let tuesday = 22 * DAY + 12 * HOUR;
    for (pause, deviation, zone) in
        [(120, 1.0, 0), (900, 4.0, 9 * HOUR), (HOUR, 0.0, 0), (HOUR, 3.0, 0)]
    {
        let odd = [sunday - zone, tuesday - zone];
        let value = |second, noise| {
            20.0 + deviation * noise + step(is_work(second + zone) != odd.contains(&second), 60.0)
        };
        check(pause, 31 * DAY, value, |reported| {
            reported.opened.iter().filter(|&&second| second >= 14 * DAY).eq(&odd)
                && reported.has("week")
        });
    }
}

#[test]
fn a_shift_of_a_weekly_rhythm_is_one_incident_that_ends() {
    for pause in [900, HOUR] {
        let value =
            |second, noise| noise + step(is_work(second), 60.0) + step(second >= 23 * DAY, 50.0);
        check(pause, 60 * DAY, value, |reported| {
            reported.opened.iter().filter(|&&second| second >= 14 * DAY).count() == 1
                && !reported.is_open
        });
    }
}

#[test]
fn late_and_resent_values_open_no_incident() {
    let mut noise = Noise(1);
    let mut series = Series::default();
    for sample in 100..1000 {
        series.observe("x", noise.draw(), time((sample - 100) * 300));
        series.observe("x", noise.draw(), time(sample * 300));
        assert!(!series.is_disturbed());
    }
    for _ in 0..50 {
        series.observe("x", 0.1, time(1000 * 300));
        assert!(!series.is_disturbed());
    }
}

#[test]
fn a_fault_that_returns_after_days_is_reported_each_time() {
    let is_faulty =
        |second: u64, hours| (4 * DAY..4 * DAY + hours * HOUR).contains(&(second % (5 * DAY)));
    let each_time = |reported: &Reported| reported.opened.len() == 6;
    check(900, 30 * DAY, |second, _| step(!is_faulty(second, 2), 1.0), each_time);
    check(900, 30 * DAY, |second, _| step(is_faulty(second, 2), 50.0), each_time);
    check(900, 30 * DAY, |second, noise| 21.0 + step(!is_faulty(second, 20), noise), each_time);
}

#[test]
fn a_glitch_during_the_learning_hides_no_later_spike() {
    let value = |second, noise| {
        50.0 + noise + step(second == 5 * HOUR, 65_000.0) + step(second == 2 * DAY, 45.0)
    };
    check(900, 3 * DAY, value, |reported| reported.opened == [2 * DAY]);
}
