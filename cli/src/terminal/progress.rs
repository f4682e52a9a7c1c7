//! The progress of a campaign, on stderr: a bar on a terminal, else a plain line now and then.

use std::{
    io::IsTerminal as _,
    sync::mpsc::{self, RecvTimeoutError},
    time::Duration,
};

use dacapo_harness::campaign::pulse::Pulse;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::{Terminal, grouped, span};
use crate::stopwatch::Stopwatch;

/// The least and the most time between two plain lines. It doubles with each, so that a long campaign leaves a short log.
const PLAIN_EVERY: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(300)];

/// How often an activity is asked how far it is.
const ASK_EVERY: Duration = Duration::from_millis(200);

/// The progress of a campaign.
#[derive(Debug, Default)]
pub(crate) struct ProgressState {
    /// Seeds that have ended.
    pub(crate) done: u64,
    /// Seeds in all, if that is known.
    pub(crate) of: Option<u64>,
    /// Seeds that violate a property.
    pub(crate) failed: u64,
    /// Simulated seconds so far.
    pub(crate) simulated_s: f64,
    /// Marks that no seed has reached yet.
    pub(crate) missing: Vec<String>,
    /// Where the first seed stands that takes long.
    pub(crate) pulse: Option<Pulse>,
    /// Whether the runs are trials of a test.
    pub(crate) has_test: bool,
}

/// The progress display.
pub(crate) struct Progress {
    bar: Option<ProgressBar>,
    watch: Stopwatch,
    log: Log,
}

/// Decides which plain lines are printed.
#[derive(Default)]
pub(crate) struct Log {
    said_at: Duration,
    said: String,
}

impl Log {
    /// Whether a line is due, and says another state than the last one.
    pub(crate) fn takes(&mut self, state: &str, now: Duration) -> bool {
        if now < self.said_at + self.said_at.clamp(PLAIN_EVERY[0], PLAIN_EVERY[1]) || state == self.said {
            return false;
        }
        *self = Self { said_at: now, said: state.to_owned() };
        true
    }
}

impl Progress {
    /// Starts it, with the number of seeds if it is known.
    pub(crate) fn new(of: Option<u64>) -> Self {
        let bar = std::io::stderr().is_terminal().then(|| {
            let bar = ProgressBar::with_draw_target(of, ProgressDrawTarget::stderr_with_hz(5));
            bar.set_style(style(of.is_some()));
            bar
        });
        Self { bar, watch: Stopwatch::start(), log: Log::default() }
    }

    /// Shows how it stands.
    pub(crate) fn show(&mut self, terminal: &Terminal, standing: &ProgressState) {
        let elapsed = self.watch.elapsed();
        let text = describe(standing, elapsed);
        if let Some(bar) = &self.bar {
            if let Some(of) = standing.of.filter(|of| bar.length() != Some(*of)) {
                bar.set_length(of);
                bar.set_style(style(true));
            }
            bar.set_position(standing.done);
            bar.set_message(text);
        } else if self.log.takes(&describe_without_time(standing), elapsed) {
            let of = standing.of.map(|of| format!("/{}", grouped(of))).unwrap_or_default();
            terminal.note(format_args!("{}{of} {text}", grouped(standing.done)));
        }
    }

    /// Prints something else without disturbing the bar.
    pub(crate) fn aside(&self, print: impl FnOnce()) {
        match &self.bar {
            Some(bar) => bar.suspend(print),
            None => print(),
        }
    }

    /// Removes the bar.
    pub(crate) fn finish(&self) {
        if let Some(bar) = &self.bar {
            bar.finish_and_clear();
        }
    }
}

/// The display of work that has no known end.
pub(crate) struct Activity(ProgressBar);

impl Activity {
    /// Does the work, and meanwhile shows what `how_far` says.
    pub(crate) fn show<T>(
        terminal: &Terminal,
        how_far: &(dyn Fn() -> Option<String> + Sync),
        work: impl FnOnce(&Self) -> T,
    ) -> T {
        let activity = &Self(ProgressBar::new_spinner());
        std::thread::scope(|scope| {
            let (_at_work, end) = mpsc::channel::<()>();
            scope.spawn(move || {
                let (watch, mut log) = (Stopwatch::start(), Log::default());
                while end.recv_timeout(ASK_EVERY) == Err(RecvTimeoutError::Timeout) {
                    let Some(text) = how_far() else { continue };
                    if !activity.0.is_hidden() {
                        activity.0.set_message(text);
                        activity.0.tick();
                    } else if log.takes(&text, watch.elapsed()) {
                        terminal.note(text);
                    }
                }
                activity.0.finish_and_clear();
            });
            work(activity)
        })
    }

    /// Prints something else without disturbing the display.
    pub(crate) fn aside(&self, print: impl FnOnce()) {
        self.0.suspend(print);
    }
}

/// Writes an expected time no more exactly than it is known.
pub(crate) fn roughly(time: Duration) -> String {
    match time.as_secs() {
        seconds @ 0..90 => format!("{} s", seconds.max(1).next_multiple_of(5)),
        seconds @ 90..7_200 => format!("{} min", (seconds + 30) / 60),
        seconds => format!("{} h", (seconds + 1_800) / 3_600),
    }
}

/// The rate changes even while nothing happens, so lines are compared at a fixed time.
fn describe_without_time(standing: &ProgressState) -> String {
    describe(standing, Duration::ZERO)
}

fn style(has_end: bool) -> ProgressStyle {
    let template = if has_end { "{bar:24} {pos}/{len} {msg}" } else { "{spinner} {pos} {msg}" };
    ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar())
}

fn describe(standing: &ProgressState, elapsed: Duration) -> String {
    let seconds = elapsed.as_secs_f64().max(0.001);
    let per_minute = (standing.done as f64 / seconds * 60.0).round() as u64;
    let run = if standing.has_test { "trial" } else { "seed" };
    let plural = if standing.of.unwrap_or(standing.done) == 1 { "" } else { "s" };
    let mut text = format!("{run}{plural}, {} per minute", grouped(per_minute));
    if !standing.has_test {
        text.extend([", ", &span(standing.simulated_s), " simulated"]);
    }
    if standing.failed > 0 {
        text.extend([", ", &grouped(standing.failed), " failed"]);
    }
    match standing.missing.as_slice() {
        [] => {}
        marks => text.extend([", ", &marks.len().to_string(), " coverage marks to reach"]),
    }
    text.extend(standing.pulse.map(|pulse| format!("; {}", pulse.sentence_about(run))));
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_gets_no_line_twice() {
        let mut log = Log::default();
        let lines = [("a", 1), ("a", 60), ("b", 61), ("a", 900), ("b", 901)];
        let taken = lines.map(|(state, seconds)| log.takes(state, Duration::from_secs(seconds)));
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
            of: Some(100),
            failed: 1,
            pulse: None,
            has_test: false,
            simulated_s: 1_800.0,
            missing: vec!["zombie_fenced".to_owned(), "lane_parked".to_owned()],
        };
        assert_eq!(
            describe(&standing, Duration::from_secs(60)),
            "seeds, 30 per minute, 30 min 0 s simulated, 1 failed, 2 coverage marks to reach"
        );
    }
}
