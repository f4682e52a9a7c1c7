//! A client that reads the log from every bus, whether it leads or not: by queries, as a live follower, and by
//! rebuilds. It takes the position that one bus has shown to the others, as a client behind a balancer does.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use dacapo_core::{
    Event, NodeName, Position,
    trace::{InCluster, What},
    wire::{self, Rebuild, ToBus},
};
use futures_util::future::join_all;
use serde::Deserialize;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    time::{sleep, timeout},
};

use crate::{
    cluster::buses,
    engine::{
        setup,
        stack::{
            hostile_client::{UPGRADE, text},
            run_state::{Incarnation, RunState},
            sockets::{BUS_PORT, SimStream, connect},
        },
    },
    marks::cluster as marks,
};

/// Between two visits at one bus.
const PAUSE_MS: (u64, u64) = (20, 300);
/// How long a visit takes at most: longer than a takeover.
const VISIT: Duration = Duration::from_millis(1_800);
/// So many events that it has seen it asks for again.
const OVERLAP: u64 = 2;

/// Runs until it is dropped.
pub(in crate::engine::stack) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let reader = Reader { run_state, incarnation, seen: AtomicU64::new(0) };
    join_all(buses().iter().map(|bus| reader.visit_again_and_again(bus))).await;
}

struct Reader {
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    /// The position that it was last shown.
    seen: AtomicU64,
}

/// One connection to one bus.
struct Visit<'a> {
    reader: &'a Reader,
    bus: &'a NodeName,
    asked: u64,
    seen: Position,
}

impl Reader {
    async fn visit_again_and_again(&self, bus: &NodeName) {
        let run_state = &self.run_state;
        loop {
            let identity = (bus, run_state.now());
            sleep(Duration::from_millis(run_state.chance.between("reader pauses", &identity, PAUSE_MS))).await;
            let asked = run_state.with_recorder(|recorder| recorder.step()).unwrap_or_default();
            let visit = Visit { reader: self, bus, asked, seen: Position(self.seen.load(Ordering::Relaxed)) };
            // A bus may refuse, or be gone: only what it shows is judged.
            let _ = match run_state.chance.between("reader asks", &identity, (0, 9)) {
                0 => timeout(VISIT, visit.follow()).await,
                1 => timeout(VISIT, visit.rebuild()).await,
                _ => timeout(VISIT, visit.query()).await,
            };
        }
    }
}

impl Visit<'_> {
    async fn query(&self) -> Option<()> {
        #[derive(Deserialize)]
        struct Page {
            events: Vec<Arc<Event>>,
            position: Position,
        }
        let after = Position(self.seen.0.saturating_sub(OVERLAP));
        let headers = format!("dacapo-min-position: {}\r\n", self.seen);
        let mut stream = self.ask(&format!("/v1/events?cursor={after} HTTP/1.0"), &headers, "200").await?;
        let mut body = String::new();
        stream.read_to_string(&mut body).await.ok()?;
        let Page { events, position } = serde_json::from_str(&body).ok()?;
        self.note(after, events, position);
        self.mark(marks::STANDBY_QUERIED);
        Some(())
    }

    async fn follow(&self) -> Option<()> {
        let mut after = self.seen;
        let mut lines = self.ask(&format!("/v1/events?follow=true&cursor={after} HTTP/1.0"), "", "200").await?.lines();
        loop {
            let line = lines.next_line().await.ok()??;
            if line == "event: reset" {
                // The bus says that its log does not hold what was seen.
                self.note(after, Vec::new(), Position::ZERO);
                return None;
            }
            if let Some(data) = line.strip_prefix("data: ") {
                let event: Arc<Event> = serde_json::from_str(data).ok()?;
                let end = event.position;
                self.note(std::mem::replace(&mut after, end), vec![event], end);
                self.mark(marks::STANDBY_FOLLOWED);
            }
        }
    }

    /// The bus records the frames that it sends, and the promises judge them there.
    async fn rebuild(&self) -> Option<()> {
        let mut stream = self.ask(&format!("{}?role=any HTTP/1.1", wire::PATH), UPGRADE, "101").await?;
        let after = Position(self.seen.0.saturating_sub(OVERLAP * 5));
        let rebuild = Rebuild { request: 1, after, types: Vec::new(), follow: true, credit: 8 };
        stream.write_all(&text(&ToBus::from(rebuild).encode())).await.ok()?;
        let mut words = stream.split(b'"');
        loop {
            if words.next_segment().await.ok()?? == b"rebuilt" {
                self.mark(marks::STANDBY_REBUILT);
            }
        }
    }

    /// What follows the head of an answer with this status. In HTTP/1.0 that is the body as it is, without chunks.
    async fn ask(&self, target: &str, headers: &str, status: &str) -> Option<BufReader<SimStream>> {
        let (Reader { run_state, incarnation, .. }, bus) = (self.reader, self.bus);
        let mut stream =
            BufReader::new(connect(Arc::clone(run_state), Arc::clone(incarnation), bus.clone(), BUS_PORT).await.ok()?);
        let secret = run_state.plan.settings.guarded.then(|| setup::secret(setup::OPERATOR));
        let token = secret.map(|secret| format!("authorization: Bearer {}\r\n", secret.reveal())).unwrap_or_default();
        stream.write_all(format!("GET {target}\r\nhost: {bus}\r\n{token}{headers}\r\n").as_bytes()).await.ok()?;
        let mut head = String::new();
        while stream.read_line(&mut head).await.ok()? > "\r\n".len() {}
        (head.split(' ').nth(1) == Some(status)).then_some(stream)
    }

    fn note(&self, after: Position, events: Vec<Arc<Event>>, end: Position) {
        let Reader { run_state, incarnation, seen } = self.reader;
        seen.store(end.0, Ordering::Relaxed);
        let read =
            InCluster::Read { bus: self.bus.clone(), asked: self.asked, after, at_least: self.seen, events, end };
        run_state.record(&incarnation.host, What::Cluster(read));
    }

    fn mark(&self, at_standby: &str) {
        if self.reader.run_state.leader().as_ref() != Some(self.bus) {
            self.reader.run_state.mark(&self.reader.incarnation.host, at_standby);
        }
    }
}
