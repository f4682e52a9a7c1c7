//! A client that reads the log from every bus, whether it leads or not: by queries, as a live follower, and by
//! rebuilds. It carries the position that one bus has shown over to the others, as a client behind a load balancer does.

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
use dacapo_harness::{plans::cluster::buses, runs::marks::cluster as marks};
use futures_util::future::join_all;
use serde::Deserialize;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    time::{sleep, timeout},
};

use crate::engine::{
    setup,
    stack::{
        hostile_client::{UPGRADE, text},
        run_state::{Incarnation, RunState},
        sockets::{BUS_PORT, SimStream, connect},
    },
};

/// The shortest and the longest pause between two visits to one bus.
const PAUSE_MS: (u64, u64) = (20, 300);
/// How long a visit takes at most: longer than a takeover.
const VISIT_TIMEOUT: Duration = Duration::from_millis(1_800);
/// A query starts this many events before the last one that was seen.
const OVERLAP: u64 = 2;

/// Runs until it is dropped.
pub(in crate::engine::stack) async fn run(run_state: Arc<RunState>, incarnation: Arc<Incarnation>) {
    let reader = Reader { run_state, incarnation, seen: AtomicU64::new(0) };
    join_all(buses().iter().map(|bus| reader.keep_visiting(bus))).await;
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
    /// The step of the trace at which the visit began.
    asked: u64,
    seen: Position,
}

impl Reader {
    async fn keep_visiting(&self, bus: &NodeName) {
        let run_state = &self.run_state;
        loop {
            let identity = (bus, run_state.now());
            sleep(Duration::from_millis(run_state.chance.between("reader pauses", &identity, PAUSE_MS))).await;
            let asked = run_state.with_recorder(|recorder| recorder.step()).unwrap_or_default();
            let visit = Visit { reader: self, bus, asked, seen: Position(self.seen.load(Ordering::Relaxed)) };
            // A bus may refuse, or be gone: only what it shows is judged.
            let _ = match run_state.chance.between("reader asks", &identity, (0, 9)) {
                0 => timeout(VISIT_TIMEOUT, visit.follow()).await,
                1 => timeout(VISIT_TIMEOUT, visit.rebuild()).await,
                _ => timeout(VISIT_TIMEOUT, visit.query()).await,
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
        let mut stream =
            self.get(&format!("/v1/events?requests=true&cursor={after} HTTP/1.0"), &headers, "200").await?;
        let mut body = String::new();
        stream.read_to_string(&mut body).await.ok()?;
        let Page { events, position } = serde_json::from_str(&body).ok()?;
        self.record_read(after, events, position);
        self.mark_if_standby(marks::STANDBY_QUERIED);
        Some(())
    }

    async fn follow(&self) -> Option<()> {
        let mut after = self.seen;
        let mut lines = self
            .get(&format!("/v1/events?requests=true&follow=true&cursor={after} HTTP/1.0"), "", "200")
            .await?
            .lines();
        loop {
            let line = lines.next_line().await.ok()??;
            if line == "event: reset" {
                // The bus says that its log does not hold what was seen.
                self.record_read(after, Vec::new(), Position::ZERO);
                return None;
            }
            if let Some(data) = line.strip_prefix("data: ") {
                let event: Arc<Event> = serde_json::from_str(data).ok()?;
                let end = event.position;
                self.record_read(std::mem::replace(&mut after, end), vec![event], end);
                self.mark_if_standby(marks::STANDBY_FOLLOWED);
            }
        }
    }

    /// Records nothing itself: the bus records the frames that it sends, and the properties judge those.
    async fn rebuild(&self) -> Option<()> {
        let mut stream = self.get(&format!("{}?role=any HTTP/1.1", wire::PATH), UPGRADE, "101").await?;
        let after = Position(self.seen.0.saturating_sub(OVERLAP * 5));
        let rebuild = Rebuild { request: 1, after, types: Vec::new(), follow: true, credit: 8 };
        stream.write_all(&text(&ToBus::from(rebuild).encode())).await.ok()?;
        // The frames are not decoded. Splitting the bytes at quotes is enough to find the one whose kind is `rebuilt`.
        let mut words = stream.split(b'"');
        loop {
            if words.next_segment().await.ok()?? == b"rebuilt" {
                self.mark_if_standby(marks::STANDBY_REBUILT);
            }
        }
    }

    /// Sends a GET, and returns the stream after the response's head, if it has this status. In HTTP/1.0, the body has no chunks.
    async fn get(&self, target: &str, headers: &str, status: &str) -> Option<BufReader<SimStream>> {
        let (Reader { run_state, incarnation, .. }, bus) = (self.reader, self.bus);
        let mut stream =
            BufReader::new(connect(Arc::clone(run_state), Arc::clone(incarnation), bus.clone(), BUS_PORT).await.ok()?);
        let secret = run_state.plan.settings.guarded.then(|| setup::secret(setup::OPERATOR));
        let token = secret.map_or_default(|secret| format!("authorization: Bearer {}\r\n", secret.reveal()));
        stream.write_all(format!("GET {target}\r\nhost: {bus}\r\n{token}{headers}\r\n").as_bytes()).await.ok()?;
        let mut head = String::new();
        // Reads the head up to its empty line.
        while stream.read_line(&mut head).await.ok()? > "\r\n".len() {}
        (head.split(' ').nth(1) == Some(status)).then_some(stream)
    }

    fn record_read(&self, after: Position, events: Vec<Arc<Event>>, end: Position) {
        let Reader { run_state, incarnation, seen } = self.reader;
        seen.store(end.0, Ordering::Relaxed);
        let read =
            InCluster::Read { bus: self.bus.clone(), asked: self.asked, after, at_least: self.seen, events, end };
        run_state.record(&incarnation.host, What::Cluster(read));
    }

    fn mark_if_standby(&self, name: &str) {
        if self.reader.run_state.leader().as_ref() != Some(self.bus) {
            self.reader.run_state.mark(&self.reader.incarnation.host, name);
        }
    }
}
