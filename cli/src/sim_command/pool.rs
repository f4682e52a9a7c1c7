//! The pool of workers: distributes seeds, collects results.
//!
//! Workers are processes. For a recorded test they are threads instead, since its trials share their baselines.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    process::{Child, Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use anyhow::Context as _;
use dacapo_harness::campaign::{pulse::Pulse, result::SeedResult};

use super::{Answer, CampaignConfig, worker::work};
use crate::seed::Seed;

/// How often a waiting campaign checks for Ctrl-C and its deadline.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Workers, each with at most one seed in flight.
pub(crate) struct Pool {
    workers: Vec<Worker>,
    /// Each answer comes with the index of its worker. `None` means that the worker's process has ended.
    answers: Receiver<(usize, Option<Answer>)>,
    sender: Sender<(usize, Option<Answer>)>,
    config: CampaignConfig,
    /// How many `Answer::Seen` messages, which announce violations, are waiting in `answers`.
    unread: Arc<AtomicUsize>,
}

struct Worker {
    link: Link,
    in_flight: Option<Seed>,
    pulse: Option<Pulse>,
}

/// How a worker gets its seeds.
enum Link {
    Process(Child),
    Thread(Sender<Seed>, JoinHandle<()>),
}

impl Pool {
    /// Starts this many workers.
    pub(crate) fn start(config: &CampaignConfig, jobs: usize) -> anyhow::Result<Self> {
        let (sender, answers) = mpsc::channel();
        let mut pool =
            Self { workers: Vec::with_capacity(jobs), answers, sender, config: config.clone(), unread: Arc::default() };
        for index in 0..jobs {
            let worker = if config.subject.has_test() { pool.spawn_thread(index)? } else { pool.spawn_process(index)? };
            pool.workers.push(worker);
        }
        Ok(pool)
    }

    fn spawn_thread(&self, index: usize) -> anyhow::Result<Worker> {
        let (config, sender, unread) = (self.config.clone(), self.sender.clone(), Arc::clone(&self.unread));
        let (orders, seeds) = mpsc::channel();
        let send = move |answer| {
            unread.fetch_add(usize::from(matches!(answer, Answer::Seen(_))), Ordering::SeqCst);
            sender.send((index, Some(answer))).ok().context("the campaign is over")
        };
        let thread = thread::Builder::new().name(format!("worker-{index}")).spawn(move || {
            // A worker that cannot work answers each further seed with that error.
            if let Err(error) = work(&config, &mut seeds.iter().map(Ok), &send) {
                for Seed(seed) in seeds {
                    drop(send(Answer::Done(SeedResult::harness(seed, config.engines.of(seed), format!("{error:#}")))));
                }
            }
        })?;
        Ok(Worker { link: Link::Thread(orders, thread), in_flight: None, pulse: None })
    }

    fn spawn_process(&self, index: usize) -> anyhow::Result<Worker> {
        let program =
            std::env::current_exe().context("cannot find the file of this program, from which workers are started")?;
        let mut child = Command::new(program)
            .arg("worker")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start a worker process; try fewer with --jobs")?;
        if let Some(stdin) = &mut child.stdin {
            writeln!(stdin, "{}", serde_json::to_string(&self.config)?)
                .context("a worker ended before its first order")?;
        }
        let stdout = child.stdout.take().context("a worker has no stdout")?;
        let (sender, unread) = (self.sender.clone(), Arc::clone(&self.unread));
        thread::Builder::new().name(format!("worker-{index}")).spawn(move || {
            for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                let Ok(answer) = serde_json::from_str(&line) else { break };
                unread.fetch_add(usize::from(matches!(answer, Answer::Seen(_))), Ordering::SeqCst);
                // Sending fails when the campaign is over, which is harmless.
                drop(sender.send((index, Some(answer))));
            }
            drop(sender.send((index, None)));
        })?;
        Ok(Worker { link: Link::Process(child), in_flight: None, pulse: None })
    }

    /// Returns the index of a worker that has no seed.
    pub(crate) fn idle_worker(&self) -> Option<usize> {
        self.workers.iter().position(|worker| worker.in_flight.is_none())
    }

    /// Gives a seed to a worker.
    pub(crate) fn assign(&mut self, index: usize, seed: Seed) -> anyhow::Result<()> {
        let worker = &mut self.workers[index];
        assert!(worker.in_flight.is_none(), "a worker has one seed at a time");
        worker.in_flight = Some(seed);
        // If the worker has died, its reader thread reports it, and the seed is counted as failed there.
        match &mut worker.link {
            Link::Process(child) => {
                let order = serde_json::to_string(&seed)?;
                let _ = child.stdin.as_mut().map(|stdin| writeln!(stdin, "{order}").and_then(|()| stdin.flush()));
            }
            Link::Thread(orders, _) => orders.send(seed).context("a worker has ended")?,
        }
        Ok(())
    }

    /// Seeds that are being run.
    pub(crate) fn in_flight(&self) -> Vec<Seed> {
        self.workers.iter().filter_map(|worker| worker.in_flight).collect()
    }

    /// Whether a violation has been announced, but not yet returned by `next`.
    pub(crate) fn has_unread_violation(&self) -> bool {
        self.unread.load(Ordering::SeqCst) > 0
    }

    /// Returns the latest progress of the lowest running seed that has reported any.
    pub(crate) fn pulse(&self) -> Option<Pulse> {
        let all = self.workers.iter().filter_map(|worker| worker.in_flight.zip(worker.pulse));
        all.min_by_key(|(seed, _)| seed.0).map(|(_, pulse)| pulse)
    }

    /// The next answer, if one comes within [`POLL_INTERVAL`]. A worker that dies is replaced; the seed that it had
    /// counts as a failure of the simulator.
    pub(crate) fn next(&mut self) -> anyhow::Result<Option<Answer>> {
        match self.answers.recv_timeout(POLL_INTERVAL) {
            Ok((index, Some(answer))) => {
                let worker = &mut self.workers[index];
                match &answer {
                    // The progress of a trial is not shown, because it stands still while the trial's baselines run.
                    Answer::Running(_) if matches!(worker.link, Link::Thread(..)) => {}
                    Answer::Running(pulse) => worker.pulse = Some(*pulse),
                    Answer::Seen(_) => _ = self.unread.fetch_sub(1, Ordering::SeqCst),
                    Answer::Done(_) => (worker.in_flight, worker.pulse) = (None, None),
                }
                Ok(Some(answer))
            }
            Ok((index, None)) => {
                let Link::Process(child) = &mut self.workers[index].link else { unreachable!("only a process ends") };
                let status = child.wait()?;
                let lost = self.workers[index].in_flight.take();
                self.workers[index] = self.spawn_process(index)?;
                let reason = format!("its worker process ended ({status}); see its output above");
                Ok(lost.map(|seed| Answer::Done(SeedResult::harness(seed.0, self.config.engines.of(seed.0), reason))))
            }
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => unreachable!("the pool holds a sender itself"),
        }
    }
}

impl Drop for Pool {
    /// Ends every worker; a run whose result is not needed is killed.
    fn drop(&mut self) {
        for Worker { link: handle, in_flight, .. } in self.workers.drain(..) {
            match (handle, in_flight) {
                (Link::Process(mut child), Some(_)) => kill(&mut child),
                // `wait` closes the worker's input, which ends it.
                (Link::Process(mut child), None) => drop(child.wait()),
                (Link::Thread(orders, thread), None) => {
                    drop(orders);
                    drop(thread.join());
                }
                // A thread cannot be killed, so it is left to finish its run.
                (Link::Thread(..), Some(_)) => {}
            }
        }
    }
}

/// Kills a worker and its fork servers. They are waited for, so that `time` counts the runs that they have finished.
#[cfg(target_os = "linux")]
fn kill(worker: &mut Child) {
    use rustix::process::{Pid, Signal, WaitOptions, getpid, kill_process, set_child_subreaper, waitpid};

    let threads = std::fs::read_dir(format!("/proc/{}/task", worker.id())).into_iter().flatten().flatten();
    let children: String = threads.filter_map(|it| std::fs::read_to_string(it.path().join("children")).ok()).collect();
    // As a subreaper, this process inherits the worker's children, and so can wait for them.
    let _ = set_child_subreaper(Some(getpid()));
    let _ = worker.kill().and_then(|()| worker.wait());
    let _ = set_child_subreaper(None);
    for child in children.split_ascii_whitespace().filter_map(|number| Pid::from_raw(number.parse().ok()?)) {
        // This checks that the id still belongs to a running child of ours.
        if matches!(waitpid(Some(child), WaitOptions::NOHANG), Ok(None)) {
            let _ = kill_process(child, Signal::KILL).and_then(|()| waitpid(Some(child), WaitOptions::empty()));
        }
    }
}

#[cfg(not(target_os = "linux"))]
fn kill(worker: &mut Child) {
    let _ = worker.kill().and_then(|()| worker.wait());
}
