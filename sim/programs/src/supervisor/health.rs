//! Runs health checks. A check is repeated until it has succeeded once, since nothing depends on it afterwards.
//!
//! * A check follows the times that it states, as in Docker. Without an interval it is polled; without a timeout it is never killed.
//! * The time that it asks for (its start period and its retries) is *granted*: it is added to the time limit of the start.
//! * When that time is used up, Docker calls the service unhealthy, and Compose gives up. Here that is only a warning. The check
//!   continues, with at least Docker's default timeout, and further time counts against the limit.
//! * Once the time of the plan has begun, checks are polled. Requests and faults do not wait for an interval.

use std::io;

use super::{Run, SECOND_NS, host, process::Executable};
use crate::{program::ProgramSpec, system::HealthTimes, warning::Warning};

/// The wait before each check that states no interval.
const POLL_NS: u64 = SECOND_NS / 4;

/// Docker's defaults.
const USUAL_INTERVAL_NS: u64 = 30 * SECOND_NS;
const USUAL_START_INTERVAL_NS: u64 = 5 * SECOND_NS;
const USUAL_TIMEOUT_NS: u64 = 30 * SECOND_NS;
const USUAL_RETRIES: u64 = 3;

/// The shortest interval that Docker accepts.
const INTERVAL_MIN_NS: u64 = SECOND_NS / 1_000;

/// The longest interval, and the most time that a host is granted. Idle programs cost real time in each run.
const INTERVAL_MAX_NS: u64 = 300 * SECOND_NS;
const GRANTED_MAX_NS: u64 = 1_800 * SECOND_NS;

/// The health check of one incarnation of a host.
pub(super) struct HealthCheck {
    command: Executable,
    schedule: Schedule,
    /// The number of its process, while it runs.
    running: Option<i32>,
    /// When it runs next. While it is running, this is when it times out. `u64::MAX` means that nothing is due.
    pub(super) due_ns: u64,
}

/// The time that was granted to the checks of a run. Overlapping grants count once.
#[derive(Debug, Default)]
pub(super) struct GrantedTime {
    pub(super) sum_ns: u64,
    /// When the last grant ends.
    pub(super) until_ns: u64,
}

/// When the checks of an incarnation run, and how many have failed.
#[derive(Debug, Clone, Copy)]
struct Schedule {
    times: HealthTimes,
    began_ns: u64,
    /// When the wait for the latest check began.
    waited_from_ns: u64,
    /// The failures that Docker would have counted.
    failures: u64,
}

impl Run<'_> {
    /// Schedules the health check of a new incarnation, if the host is still awaited to become healthy.
    pub(super) fn plan_health_check(&mut self, n: usize, spec: &ProgramSpec) {
        // A preparation only waits for the hosts whose first start it prepares.
        let is_wanted = !self.request.prepares() || spec.first_start.is_prepared;
        let Some(words) = spec.health.as_ref().filter(|_| self.starts[n].awaits_health && is_wanted) else { return };
        let command = host::command(words, &spec.variables);
        let schedule = Schedule::new(spec.health_times, self.now_ns);
        // A program that keeps exiting is not granted its time again with each incarnation.
        self.starts[n].grants_end_ns.get_or_insert(self.now_ns + schedule.requested_ns());
        self.hosts[n].health_check = Some(HealthCheck { command, schedule, running: None, due_ns: u64::MAX });
        self.plan_next_check(n);
    }

    /// Starts or kills the health check of a host that is about to have its turn, if that is due.
    pub(super) fn check_health(&mut self, n: usize) -> io::Result<()> {
        let host = &mut self.hosts[n];
        let (Some(check), Some(process)) = (&mut host.health_check, &mut host.process) else { return Ok(()) };
        if check.due_ns > self.now_ns {
            return Ok(());
        }
        if let Some(number) = check.running {
            process.page.life().kill_added(number);
            check.due_ns = u64::MAX;
            return self.log_line(n, "its health check is ended at its `timeout`".to_owned());
        }
        if process.add(check.command.clone())? {
            check.running = Some(process.page.life().added_number());
            check.due_ns = self.now_ns.saturating_add(check.schedule.timeout_ns());
        } else {
            // The host has no room for another process now.
            check.due_ns = self.now_ns + POLL_NS;
        }
        Ok(())
    }

    pub(super) fn health_check_ended(&mut self, n: usize, is_healthy: bool) -> io::Result<()> {
        if is_healthy {
            // The host may have been ready during all of the last interval.
            if let Some(check) = self.hosts[n].health_check.take()
                && check.schedule.times.interval_ns.is_some()
            {
                self.grant(check.schedule.waited_from_ns, self.now_ns);
            }
            self.starts[n].awaits_health = false;
            return self.log_line(n, "is healthy".to_owned());
        }
        let Some(HealthCheck { schedule, .. }) = &mut self.hosts[n].health_check else { return Ok(()) };
        let is_before_plan = self.origin_ns.is_none();
        if is_before_plan && schedule.record_failure(self.now_ns) {
            let text =
                "is unhealthy for Docker: its health check has used up its `retries`; give it a longer `start_period`";
            self.warn(n, Warning::Unhealthy, text.to_owned())?;
        }
        self.plan_next_check(n);
        Ok(())
    }

    /// Whether a server has yet to start while a check is using its granted time. Other programs may fail because it is missing.
    pub(super) fn is_start_held_by_check(&self) -> bool {
        let has_yet_to_start =
            |n: usize| self.hosts[n].incarnation == 0 && self.is_server(n) && !self.starts[n].is_done;
        self.now_ns < self.granted.until_ns && (0..self.starts.len()).any(has_yet_to_start)
    }

    /// Sets when the next check runs. Grants the time from the previous wait's start until then, unless the host is unhealthy.
    fn plan_next_check(&mut self, n: usize) {
        let host = &mut self.hosts[n];
        let Some(check) = &mut host.health_check else { return };
        let has_plan_begun = self.origin_ns.is_some();
        let wait_ns = if has_plan_begun { POLL_NS } else { check.schedule.wait_ns(self.now_ns) };
        let due_ns = self.now_ns + wait_ns;
        (check.running, check.due_ns) = (None, due_ns);
        host.wakes_ns = host.wakes_ns.min(due_ns);
        let from_ns = std::mem::replace(&mut check.schedule.waited_from_ns, self.now_ns);
        if !check.schedule.is_unhealthy() {
            self.grant(from_ns, due_ns.min(self.starts[n].grants_end_ns.unwrap_or_default()));
        }
    }

    /// Excludes the time from `from_ns` to `until_ns` from the time limit of the start.
    fn grant(&mut self, from_ns: u64, until_ns: u64) {
        let added_ns = until_ns.saturating_sub(from_ns.max(self.granted.until_ns));
        if added_ns > 0 && self.origin_ns.is_none() {
            self.granted = GrantedTime { sum_ns: self.granted.sum_ns + added_ns, until_ns };
            self.until_ns += added_ns;
        }
    }
}

impl Schedule {
    const fn new(times: HealthTimes, now_ns: u64) -> Self {
        Self { times, began_ns: now_ns, waited_from_ns: now_ns, failures: 0 }
    }

    fn start_period_ends_ns(&self) -> u64 {
        self.began_ns.saturating_add(self.times.start_period_ns.unwrap_or_default())
    }

    /// How many failures make the host unhealthy. `None` if the check states nothing about the time after its start period.
    fn retries(&self) -> Option<u64> {
        let HealthTimes { interval_ns, timeout_ns, retries, .. } = self.times;
        let states_times = interval_ns.is_some() || timeout_ns.is_some();
        retries.or(states_times.then_some(USUAL_RETRIES))
    }

    fn is_unhealthy(&self) -> bool {
        self.retries().is_some_and(|retries| self.failures >= retries)
    }

    /// Returns the longest time that the start period and the retries can take.
    fn requested_ns(&self) -> u64 {
        let HealthTimes { interval_ns, timeout_ns, start_period_ns, .. } = self.times;
        let try_ns = interval_ns.unwrap_or(USUAL_INTERVAL_NS).saturating_add(timeout_ns.unwrap_or_default());
        let tries_ns = try_ns.saturating_mul(self.retries().unwrap_or_default());
        tries_ns.saturating_add(start_period_ns.unwrap_or_default()).min(GRANTED_MAX_NS)
    }

    /// The wait before the next check.
    fn wait_ns(&self, now_ns: u64) -> u64 {
        let interval_ns = self.times.interval_ns.unwrap_or(POLL_NS);
        let early_ns = self.times.start_interval_ns.unwrap_or(interval_ns.min(USUAL_START_INTERVAL_NS));
        let wait_ns = if now_ns < self.start_period_ends_ns() { early_ns } else { interval_ns };
        wait_ns.clamp(INTERVAL_MIN_NS, INTERVAL_MAX_NS)
    }

    fn timeout_ns(&self) -> u64 {
        let stated_ns = self.times.timeout_ns.unwrap_or(u64::MAX);
        if self.is_unhealthy() { stated_ns.max(USUAL_TIMEOUT_NS) } else { stated_ns }
    }

    /// Records a failed check. Returns whether it has just made the host unhealthy.
    fn record_failure(&mut self, now_ns: u64) -> bool {
        // Failures within the start period do not count.
        let Some(late_ns) = now_ns.checked_sub(self.start_period_ends_ns()) else { return false };
        let was_unhealthy = self.is_unhealthy();
        // Polls are far more frequent than Docker's checks.
        self.failures = if self.times.interval_ns.is_some() { self.failures + 1 } else { late_ns / USUAL_INTERVAL_NS };
        self.is_unhealthy() && !was_unhealthy
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The seconds at which a check fails, until it is unhealthy.
    fn failures(times: HealthTimes) -> Vec<u64> {
        let (mut schedule, mut now_ns, mut all) = (Schedule::new(times, 0), 0, Vec::new());
        while !schedule.is_unhealthy() {
            now_ns += schedule.wait_ns(now_ns);
            schedule.record_failure(now_ns);
            all.push(now_ns / SECOND_NS);
        }
        all
    }

    #[test]
    fn a_start_period_has_its_own_interval_and_uses_no_retry() {
        let mut times = HealthTimes { interval_ns: Some(20 * SECOND_NS), ..HealthTimes::default() };
        assert_eq!(failures(times), [20, 40, 60]);
        (times.start_period_ns, times.retries) = (Some(7 * SECOND_NS), Some(2));
        assert_eq!(failures(times), [5, 10, 30]);
        times.start_interval_ns = Some(3 * SECOND_NS);
        assert_eq!(failures(times), [3, 6, 9, 29]);
    }

    #[test]
    fn polls_use_retries_no_faster_than_docker_would() {
        let polls = failures(HealthTimes { retries: Some(2), ..HealthTimes::default() });
        assert_eq!((polls.len(), polls.last()), (240, Some(&60)));
    }

    #[test]
    fn no_time_is_granted_unasked_and_none_without_end() {
        assert_eq!(Schedule::new(HealthTimes::default(), 0).requested_ns(), 0);
        let endless = Schedule::new(HealthTimes { interval_ns: Some(u64::MAX), ..HealthTimes::default() }, 0);
        assert_eq!((endless.requested_ns(), endless.wait_ns(0)), (GRANTED_MAX_NS, INTERVAL_MAX_NS));
    }
}
