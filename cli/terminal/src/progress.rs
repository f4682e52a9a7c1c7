//! Shows the progress of a campaign on stderr: as a bar on a terminal, or else as an occasional plain line.

use std::{
    io::IsTerminal as _,
    sync::mpsc::{self, RecvTimeoutError},
    time::Duration,
};

use dacapo_harness::campaigns::pulse::Pulse;
use dacapo_picture::words::grouped;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::{Terminal, span};
use crate::stopwatch::Stopwatch;

/// The minimum and maximum time between two plain lines. The interval doubles, so that a long campaign leaves a short log.
const INTERVALS: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(300)];

/// How often an activity is polled for its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The progress of a campaign.
#[derive(Debug, Default)]
pub struct ProgressState {
    /// Seeds that have ended.
    pub done: u64,
    /// The total number of seeds, if that is known.
    pub total: Option<u64>,
    /// Seeds that violate a property.
    pub failed: u64,
    /// Simulated seconds so far.
    pub simulated_s: f64,
    /// Marks that no seed has reached yet.
    pub missing_marks: Vec<String>,
    /// The progress of the first seed that is taking long.
    pub pulse: Option<Pulse>,
    /// Whether the runs are trials of a test.
    pub has_test: bool,
}

/// The progress display.
pub struct Progress {
    bar: Option<ProgressBar>,
    watch: Stopwatch,
    throttle: Throttle,
}

/// Limits how often plain lines are printed.
#[derive(Default)]
pub struct Throttle {
    printed_at: Duration,
    last_line: String,
}

impl Throttle {
    /// Whether a line should be printed: enough time has passed, and `state` has changed. If so, it counts as printed.
    pub fn allows(&mut self, state: &str, now: Duration) -> bool {
        let [shortest, longest] = INTERVALS;
        let interval = self.printed_at.clamp(shortest, longest);
        if now < self.printed_at + interval || state == self.last_line {
            return false;
        }
        *self = Self { printed_at: now, last_line: state.to_owned() };
        true
    }
}

impl Progress {
    /// Starts the display. `total` is the number of seeds, if that is known.
    pub fn new(total: Option<u64>) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::with_draw_target(total, ProgressDrawTarget::stderr_with_hz(5));
            bar.set_style(style(total.is_some()));
            bar
        });
        Self { bar, watch: Stopwatch::start(), throttle: Throttle::default() }
    }

    /// Updates the display.
    pub fn show(&mut self, terminal: &Terminal, state: &ProgressState) {
        let elapsed = self.watch.elapsed();
        let text = describe(state, elapsed);
        if let Some(bar) = &self.bar {
            if let Some(total) = state.total.filter(|total| bar.length() != Some(*total)) {
                bar.set_length(total);
                bar.set_style(style(true));
            }
            bar.set_position(state.done);
            bar.set_message(text);
        } else if self.throttle.allows(&describe_without_time(state), elapsed) {
            let total = state.total.map_or_default(|total| format!("/{}", grouped(total)));
            terminal.note(format_args!("{}{total} {text}", grouped(state.done)));
        }
    }

    /// Prints something else without disturbing the bar.
    pub fn suspend(&self, print: impl FnOnce()) {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Removes the bar.
    pub fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// The display of work that has no known end.
pub struct Activity(ProgressBar);

impl Activity {
    /// Runs `work`, and meanwhile shows the text that `progress` returns.
    pub fn show<T>(
        terminal: &Terminal,
        progress: &(dyn Fn() -> Option<String> + Sync),
        work: impl FnOnce(&Self) -> T,
    ) -> T {
        let activity = &Self(ProgressBar::new_spinner());
        std::thread::scope(|scope| {
            // The sender is dropped when `work` returns, which ends the polling thread.
            let (_sender, end) = mpsc::channel::<()>();
            scope.spawn(move || {
                let (watch, mut log) = (Stopwatch::start(), Throttle::default());
                while end.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
                    let Some(text) = progress() else { continue };
                    if !activity.0.is_hidden() {
                        activity.0.set_message(text);
                        activity.0.tick();
                    } else if log.allows(&text, watch.elapsed()) {
                        terminal.note(text);
                    }
                }
                activity.0.finish_and_clear();
            });
            work(activity)
        })
    }

    /// Prints something else without disturbing the display.
    pub fn suspend(&self, print: impl FnOnce()) {
        self.0.suspend(print);
    }
}

/// Formats an estimated time, rounded so that it does not look more exact than it is.
pub fn roughly(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..90 => format!("{} s", seconds.max(1).next_multiple_of(5)),
        seconds @ 90..7_200 => format!("{} min", (seconds + 30) / 60),
        seconds => format!("{} h", (seconds + 1_800) / 3_600),
    }
}

/// The rate changes even while nothing happens, so lines are compared at a fixed time.
fn describe_without_time(state: &ProgressState) -> String {
    describe(state, Duration::ZERO)
}

fn style(has_end: bool) -> ProgressStyle {
    let template = if has_end { "{bar:24} {pos}/{len} {msg}" } else { "{spinner} {pos} {msg}" };
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

fn describe(state: &ProgressState, elapsed: Duration) -> String {
    let seconds = elapsed.as_secs_f64().max(0.001);
    let per_minute = (state.done as f64 / seconds * 60.0).round() as u64;
    let run = if state.has_test { "trial" } else { "seed" };
    let plural = if state.total.unwrap_or(state.done) == 1 { "" } else { "s" };
    let mut text = format!("{run}{plural}, {} per minute", grouped(per_minute));
    if !state.has_test {
        text.extend([", ", &span(state.simulated_s), " simulated"]);
    }
    if state.failed > 0 {
        text.extend([", ", &grouped(state.failed), " failed"]);
    }
    match state.missing_marks.as_slice() {
        [] => {}
        marks => text.extend([", ", &marks.len().to_string(), " coverage marks to reach"]),
    }
    text.extend(state.pulse.map(|pulse| format!("; {}", pulse.sentence_about(run))));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_gets_no_line_twice() {
        let mut log = Throttle::default();
        let lines = [("a", 1), ("a", 60), ("b", 61), ("a", 900), ("b", 901)];
        let taken = lines.map(|(state, seconds)| log.allows(state, Duration::from_secs(seconds)));
        assert_eq!(taken, [false, true, false, false, true]);
    }

    #[test]
    fn expected_times_are_rounded() {
        assert_eq!([0, 42, 200, 11_000].map(Duration::from_secs).map(roughly), ["5 s", "45 s", "3 min", "3 h"]);
    }

    #[test]
    fn progress_says_the_rate_and_what_is_missing() {
        let standing = ProgressState {
            done: 30,
            total: Some(100),
            failed: 1,
            pulse: None,
            has_test: false,
            simulated_s: 1_800.0,
            missing_marks: vec!["zombie_fenced".to_owned(), "lane_parked".to_owned()],
        };
        assert_eq!(
            describe(&standing, Duration::from_secs(60)),
            "seeds, 30 per minute, 30 min 0 s simulated, 1 failed, 2 coverage marks to reach"
        );
    }
}
