//! The connection between the web page and the demo's fault injection: reports of faults and audits go to the page,
//! commands of visitors (delete all state, pause payments, audit) go to the demo.

use std::sync::Arc;

use serde::Serialize;
use tokio::sync::{mpsc, oneshot, watch};

/// The latest fault and audit, for people.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct Report {
    /// Counts the reports.
    pub number: u64,
    /// The latest fault.
    pub sentence: String,
    /// What the last audit found.
    pub audit: String,
    /// Whether it found everything right.
    pub sound: bool,
}

/// A command of a visitor to the demo.
#[derive(Debug)]
pub enum ChaosCommand {
    /// Delete the state of every service; answered with a sentence when it is done.
    Destroy(oneshot::Sender<String>),
    /// Pause or resume payments; answered with a sentence when it is done.
    Hold(oneshot::Sender<String>),
    /// Audit the log; answered with the result.
    Audit(oneshot::Sender<Report>),
}

/// The web page's end of the channel: it reads reports, and sends commands.
#[derive(Debug, Clone)]
pub struct ChaosStatus {
    reports: watch::Receiver<Report>,
    commands: mpsc::Sender<ChaosCommand>,
}

/// The demo's end of the channel: it sends reports, and receives commands.
#[derive(Debug)]
pub struct ChaosControl {
    /// The latest report.
    pub reports: Arc<watch::Sender<Report>>,
    /// Commands of visitors.
    pub wishes: mpsc::Receiver<ChaosCommand>,
}

/// Creates the channel, and returns both its ends.
pub fn channel() -> (ChaosStatus, ChaosControl) {
    let (reporter, reports) = watch::channel(Report::default());
    let (commands, receiver) = mpsc::channel(4);
    (ChaosStatus { reports, commands }, ChaosControl { reports: Arc::new(reporter), wishes: receiver })
}

impl ChaosStatus {
    /// The latest report.
    pub(crate) fn now(&self) -> Report {
        self.reports.borrow().clone()
    }

    pub(crate) fn watch(&self) -> watch::Receiver<Report> {
        self.reports.clone()
    }

    /// Deletes the state of every service. Returns `None` if the demo is ending.
    pub(crate) async fn destroy(&self) -> Option<String> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(ChaosCommand::Destroy(answer)).await.ok()?;
        answered.await.ok()
    }

    /// Pauses or resumes payments. Returns `None` if the demo is ending.
    pub(crate) async fn toggle_pause(&self) -> Option<String> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(ChaosCommand::Hold(answer)).await.ok()?;
        answered.await.ok()
    }

    /// Audits the log. Returns `None` if the demo is ending.
    pub(crate) async fn audit(&self) -> Option<Report> {
        let (answer, answered) = oneshot::channel();
        self.commands.send(ChaosCommand::Audit(answer)).await.ok()?;
        answered.await.ok()
    }
}
