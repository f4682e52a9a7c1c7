//! The engine's end of a frozen run, and what its branches tell.

use std::io::{self, BufRead as _, BufReader, Read as _};

use dacapo_core::{digest::digest_of, hooks::Clock as _, system::SystemClock};

use crate::{
    fork_server::{ForkServer, RunSocket},
    run_request::{Audit, Ending, Line, RunRequest},
    supervisor::supervise,
};

/// A run that tells more is not kept in memory, and starts cold.
const TRANSCRIPT_BYTES_MAX: usize = 64 << 20;

/// Why there is no snapshot of programs that do not start.
pub(super) const ENDS_EARLY: &str = "a run that ends too early";

/// How these kinds of [`Line`] begin. Decoding all lines twice would cost more than the branch itself.
const FROZEN: &str = r#"[{"Frozen":"#;
const POINT: &str = r#"[{"BranchPoint":"#;
const CALLS: &str = r#"[{"Calls":"#;
const SEEN: &str = r#"[{"Seen":"#;

/// Branch points, each with the real microseconds that it took to get there from the one before.
pub(super) type Costs = Vec<(usize, u64)>;

/// The lines of a supervisor.
#[derive(Clone, Default)]
pub(super) struct Transcript(pub(super) String);

/// A run that is frozen at its branch point. It ends with its socket, and the fork server then waits for it.
pub(super) struct FrozenRun {
    socket: RunSocket,
    server: ForkServer,
    so_far: Transcript,
    /// The digest of all that it has done, and the memory that it holds.
    pub(super) key: u64,
    pub(super) bytes: u64,
    /// What the pool has not been told yet.
    pub(super) costs: Costs,
    /// Its next branch has the changes of another to roll back.
    pub(super) has_branched: bool,
}

impl FrozenRun {
    /// The error says what could not be frozen.
    pub(super) fn start(key: u64, request: &RunRequest) -> Result<Self, String> {
        let server = ForkServer::start(supervise).map_err(|error| error.to_string())?;
        let mut socket = server.begin().map_err(|error| error.to_string())?;
        let (mut so_far, mut costs) = (Transcript::default(), Costs::new());
        let bytes = so_far.until_frozen(&mut socket, request, &mut costs)? + so_far.0.len() as u64;
        Ok(Self { socket, server, so_far, key, bytes, costs, has_branched: false })
    }

    /// Carries out the rest of a run. After an error there is no further branch.
    pub(super) fn branch(&mut self, request: &RunRequest) -> Result<Transcript, String> {
        let (mut whole, mut costs) = (self.so_far.clone(), Costs::new());
        self.has_branched = true;
        self.server.resume(&mut self.socket);
        whole.until_frozen(&mut self.socket, request, &mut costs)?;
        // The first is the time of the rollback.
        self.costs.extend(costs.into_iter().skip(1));
        match whole.ending() {
            Some(Ending::Broken(why)) => Err(why),
            _ => Ok(whole),
        }
    }
}

impl Transcript {
    pub(super) fn of_cold_run(request: &RunRequest) -> Option<Self> {
        let (server, mut whole) = (ForkServer::start(supervise).ok()?, Self::default());
        whole.extend(&mut server.begin().ok()?, request, &mut Costs::new()).ok()?;
        (!matches!(whole.ending()?, Ending::Broken(_))).then_some(whole)
    }

    /// The digest of its lines without the detail. Only with [`Audit::Hash`] do system calls count.
    pub(super) fn digest(&self, audit: Audit) -> u64 {
        let lines = self.0.lines().filter(|line| !line.starts_with(SEEN));
        lines.filter(|line| audit == Audit::Hash || !line.starts_with(CALLS)).fold(0, digest_of)
    }

    pub(super) fn is_done(&self) -> bool {
        self.ending() == Some(Ending::Done)
    }

    fn ending(&self) -> Option<Ending> {
        match Line::decode(self.0.lines().next_back()?) {
            Ok(Line::End(_, ending)) => Some(ending),
            _ => None,
        }
    }

    fn until_frozen(&mut self, socket: &mut RunSocket, request: &RunRequest, costs: &mut Costs) -> Result<u64, String> {
        let bytes = self.extend(socket, request, costs).map_err(|error| error.to_string())?;
        socket.rest();
        bytes.ok_or_else(|| match self.ending() {
            Some(Ending::Broken(why)) => why,
            _ => ENDS_EARLY.to_owned(),
        })
    }

    /// Sends a request, and adds lines until the supervisor ends, or waits with a snapshot. Returns the size of that.
    fn extend(&mut self, socket: &mut RunSocket, request: &RunRequest, costs: &mut Costs) -> io::Result<Option<u64>> {
        request.send(&mut socket.stream)?;
        let mut lines = BufReader::new(socket.take((TRANSCRIPT_BYTES_MAX - self.0.len()) as u64));
        let mut clock = SystemClock::default();
        while let length @ 1.. = lines.read_line(&mut self.0)? {
            let start = self.0.len() - length;
            if self.0[start..].starts_with(POINT)
                && let Line::BranchPoint(point) = Line::decode(&self.0.split_off(start))?
            {
                costs.push((point, std::mem::take(&mut clock).now().monotonic.0));
            } else if self.0[start..].starts_with(FROZEN)
                && let Line::Frozen(bytes) = Line::decode(&self.0.split_off(start))?
            {
                return Ok(Some(bytes));
            }
        }
        if self.0.len() < TRANSCRIPT_BYTES_MAX {
            Ok(None)
        } else {
            Err(io::Error::other("a run with very much output"))
        }
    }
}
