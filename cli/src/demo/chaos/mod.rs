//! `dacapo demo --chaos`: fault injection into the running demo.
//!
//! Instances are killed and restarted, connections are cut or delayed, the state of services is deleted and rebuilt
//! from the log. Each fault is reported on stderr and on the web page. After it, and on request, the log is audited.
//! There is one fault at a time; the simulator tests combinations.

mod schedule;

use std::{sync::Arc, time::Duration};

use dacapo_terminal::{Terminal, strong};
use dacapo_web::{
    Site,
    chaos::{ChaosCommand, ChaosControl, Report},
};
use schedule::{Fault, Schedule};
use serde::Serialize;
use tokio::time::{Instant, interval, sleep, sleep_until};

use super::{audit::Audit, instances::Instances};

/// The time between two audits without a fault.
const AUDIT_INTERVAL: Duration = Duration::from_secs(10);
/// The service that decides on payments.
const DECIDER: &str = dacapo_bank::accounts::NAME;
/// Payments that a visitor has paused continue after this time.
const HOLD_MAX: Duration = Duration::from_secs(30);

/// Injects faults.
pub(super) struct Chaos<'a> {
    terminal: &'a Terminal,
    instances: &'a mut Instances,
    site: Arc<Site>,
    control: ChaosControl,
    audit: Audit,
    schedule: Schedule,
    report: Report,
    /// When paused payments continue at the latest.
    held_until: Option<Instant>,
}

#[derive(Serialize)]
struct FaultLine<'a> {
    sentence: &'a str,
}

impl<'a> Chaos<'a> {
    pub(super) fn new(
        terminal: &'a Terminal,
        instances: &'a mut Instances,
        site: Arc<Site>,
        control: ChaosControl,
        bus: String,
        seed: u64,
    ) -> Self {
        let names = instances.processes.iter().map(|process| process.name.clone()).collect();
        let mut services: Vec<String> = instances.processes.iter().map(|process| process.service.clone()).collect();
        services.dedup();
        let schedule = Schedule::new(seed, names, services);
        Self {
            terminal,
            instances,
            site,
            control,
            audit: Audit::new(bus),
            schedule,
            report: Report::default(),
            held_until: None,
        }
    }

    /// Injects faults until the future is dropped. An error is a failure of the demo itself, not an injected fault.
    pub(super) async fn run(&mut self) -> anyhow::Result<()> {
        let mut audits = interval(AUDIT_INTERVAL);
        let (pause, mut fault) = self.schedule.next();
        let mut due = std::pin::pin!(sleep(pause));
        loop {
            tokio::select! {
                biased;
                Some(command) = self.control.wishes.recv() => self.handle_command(command).await?,
                () = sleep_until(self.held_until.unwrap_or_else(Instant::now)), if self.held_until.is_some() => {
                    self.release();
                }
                () = &mut due, if self.held_until.is_none() => {
                    self.inject(&fault).await?;
                    self.run_audit().await?;
                    let (pause, next) = self.schedule.next();
                    fault = next;
                    due.set(sleep(pause));
                }
                _ = audits.tick() => self.run_audit().await?,
            }
        }
    }

    async fn handle_command(&mut self, command: ChaosCommand) -> anyhow::Result<()> {
        match command {
            ChaosCommand::Destroy(reply) => {
                let all = self.instances.processes.len();
                let sentence =
                    format!("the state of all services was deleted: {all} instances rebuild it from the log");
                self.announce(&sentence);
                self.destroy(|_| true).await?;
                self.run_audit().await?;
                // The visitor who asked may have left.
                let _ = reply.send(sentence);
            }
            ChaosCommand::Audit(reply) => {
                self.run_audit().await?;
                let _ = reply.send(self.report.clone());
            }
            ChaosCommand::Hold(reply) => {
                let sentence = if self.held_until.is_some() { self.release() } else { self.hold() };
                let _ = reply.send(sentence);
            }
        }
        Ok(())
    }

    /// Pauses all instances that decide on payments. No other fault is injected until they continue.
    fn hold(&mut self) -> String {
        self.held_until = Some(Instant::now() + HOLD_MAX);
        self.hold_deciders(true);
        let sentence = format!("payments are paused: no deliveries reach the instances of {DECIDER}");
        self.announce(&sentence);
        sentence
    }

    fn release(&mut self) -> String {
        self.held_until = None;
        self.hold_deciders(false);
        let sentence = "payments continue".to_owned();
        self.announce(&sentence);
        sentence
    }

    fn hold_deciders(&self, is_held: bool) {
        let deciders = self.instances.processes.iter().filter(|process| process.service == DECIDER);
        deciders.for_each(|process| process.relay().hold(is_held));
    }

    async fn inject(&mut self, fault: &Fault) -> anyhow::Result<()> {
        match fault {
            Fault::Kill(name, down) => {
                self.announce(&format!("{name} is killed; it restarts in {:.1} s", down.as_secs_f64()));
                let process = self.instances.by_name(name);
                process.kill().await;
                sleep(*down).await;
                process.start()?;
            }
            Fault::Delay(name, delay) => {
                self.announce(&format!("deliveries to {name} are delayed by {:.1} s", delay.as_secs_f64()));
                let relay = self.instances.by_name(name).relay();
                relay.hold(true);
                sleep(*delay).await;
                relay.hold(false);
            }
            Fault::Cut(name) => {
                self.announce(&format!("the connection of {name} is cut"));
                self.instances.by_name(name).relay().cut();
            }
            Fault::CutPages => {
                self.announce("the connections of all open web pages are cut");
                self.site.cut();
            }
            Fault::Destroy(service) => {
                self.announce(&format!("the state of {service} is deleted, and rebuilt from the log"));
                self.destroy(|it| it == service).await?;
            }
        }
        Ok(())
    }

    /// Kills all instances of some services, deletes their state, and starts them again.
    async fn destroy(&mut self, matches: impl Fn(&str) -> bool) -> anyhow::Result<()> {
        for process in self.instances.processes.iter_mut().filter(|process| matches(&process.service)) {
            process.kill().await;
            process.delete_state();
        }
        for process in self.instances.processes.iter_mut().filter(|process| matches(&process.service)) {
            process.start()?;
        }
        Ok(())
    }

    fn announce(&mut self, sentence: &str) {
        self.terminal.note(format_args!("{} {sentence}", strong("chaos:")));
        self.terminal.object("fault", &FaultLine { sentence });
        self.report.number += 1;
        sentence.clone_into(&mut self.report.sentence);
        self.control.reports.send_replace(self.report.clone());
    }

    async fn run_audit(&mut self) -> anyhow::Result<()> {
        self.audit.catch_up().await?;
        let (sound, sentence) = (self.audit.is_sound(), self.audit.summary());
        if !sound && self.report.sound {
            self.terminal.note(format_args!("{} {sentence}", strong("audit:")));
        }
        self.report.number += 1;
        self.report.sound = sound;
        self.report.audit = sentence;
        self.control.reports.send_replace(self.report.clone());
        Ok(())
    }

    /// Ends every fault.
    pub(super) fn heal(&mut self) -> anyhow::Result<()> {
        for process in &mut self.instances.processes {
            process.relay().hold(false);
            if !process.is_alive() {
                process.start()?;
            }
        }
        Ok(())
    }

    /// Returns the audit, for the final check.
    pub(super) fn into_audit(self) -> Audit {
        self.audit
    }
}
