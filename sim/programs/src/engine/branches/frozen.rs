//! The engine's handle on a *frozen* run (one that waits with a snapshot), and the transcripts of its branches.

use std::io::{self, BufRead, BufReader, Read as _};

use dacapo_core::{Timestamp, digest::digest_of, hooks::Clock as _, system::SystemClock, underway};

use crate::{
    fork_server::{ForkServer, RunSocket},
    run_request::{Audit, Ending, Line, RunRequest},
    supervisor::supervise,
};

/// A run with more output than this is not kept in memory, and starts cold.
const TRANSCRIPT_BYTES_MAX: usize = 64 << 20;

/// The reason given when there is no snapshot because the programs do not start.
pub(super) const ENDS_EARLY: &str = "a run that ends too early";

/// The prefixes of these kinds of [`Line`]. Decoding all lines twice would cost more than the branch itself.
const FROZEN_PREFIX: &str = r#"[{"Frozen":"#;
const POINT_PREFIX: &str = r#"[{"BranchPoint":"#;
const CALLS_PREFIX: &str = r#"[{"Calls":"#;
const SEEN_PREFIX: &str = r#"[{"Seen":"#;

/// Branch points, each with the real microseconds that it took to get there from the one before.
pub(super) type Costs = Vec<(usize, u64)>;

/// The lines that the supervisor of a run has sent.
#[derive(Clone, Default)]
pub(super) struct Transcript(pub(super) String);

/// A run that is frozen at its branch point. It ends when its socket closes, and the fork server then waits for it.
pub(super) struct FrozenRun {
    socket: RunSocket,
    server: ForkServer,
    prefix: Transcript,
    /// The digest of all that the run has done, and the memory that it holds.
    pub(super) key: u64,
    pub(super) bytes: u64,
    /// The costs that have not been reported to the pool yet.
    pub(super) costs: Costs,
    /// Whether the next branch must first roll back the changes of an earlier one.
    pub(super) has_branched: bool,
}

impl FrozenRun {
    /// Starts a run and waits until it is frozen. The error says what could not be frozen.
    pub(super) fn start(key: u64, request: &RunRequest) -> Result<Self, String> {
        let server = ForkServer::start(supervise).map_err(|error| error.to_string())?;
        let mut socket = server.begin_run().map_err(|error| error.to_string())?;
        let (mut prefix, mut costs) = (Transcript::default(), Costs::new());
        let bytes = prefix.until_frozen(&mut socket, request, &mut costs)? + prefix.0.len() as u64;
        Ok(Self { socket, server, prefix, key, bytes, costs, has_branched: false })
    }

    /// Performs the rest of a run. After an error, no further branch can be made.
    pub(super) fn branch(&mut self, request: &RunRequest) -> Result<Transcript, String> {
        let (mut transcript, mut costs) = (self.prefix.clone(), Costs::new());
        self.has_branched = true;
        self.server.resume(&mut self.socket);
        transcript.until_frozen(&mut self.socket, request, &mut costs)?;
        // The first cost is the time of the rollback.
        self.costs.extend(costs.into_iter().skip(1));
        match transcript.ending() {
            Some(Ending::Broken(why)) => Err(why),
            _ => Ok(transcript),
        }
    }

    /// Performs the rest of a workload's run, and lets `read` take its lines as they come. The branch ends when `read` returns.
    /// After an error, no further branch can be made; it has the result of `read`, if that was called.
    pub(super) fn stream<T>(
        &mut self,
        request: &RunRequest,
        read: impl FnOnce(&mut dyn BufRead) -> T,
    ) -> Result<T, (String, Option<T>)> {
        self.has_branched = true;
        self.server.resume(&mut self.socket);
        request.send(&mut self.socket.stream).map_err(|error| (error.to_string(), None))?;
        let (mut lines, mut last) = (BufReader::new(&mut self.socket), Transcript::default());
        if lines.read_line(&mut last.0).is_err() || !last.0.starts_with(POINT_PREFIX) {
            return Err((last.failure(), None));
        }
        let result = read(&mut self.prefix.0.as_bytes().chain(&mut lines));
        // If the keeper has failed, its socket is closed, and its last line says why.
        let _ = RunRequest::send_stop(&mut lines.get_mut().stream);
        for line in lines.lines().map_while(Result::ok) {
            if line.starts_with(FROZEN_PREFIX) {
                self.socket.release_cpu();
                return Ok(result);
            }
            last.0 = line;
        }
        Err((last.failure(), Some(result)))
    }
}

impl Transcript {
    pub(super) fn run_cold(request: &RunRequest) -> Option<Self> {
        let (server, mut transcript) = (ForkServer::start(supervise).ok()?, Self::default());
        transcript.extend(&mut server.begin_run().ok()?, request, &mut Costs::new()).ok()?;
        (!matches!(transcript.ending()?, Ending::Broken(_))).then_some(transcript)
    }

    /// Returns the digest of the lines, without the detail. System calls count only with [`Audit::Hash`].
    pub(super) fn digest(&self, audit: Audit) -> u64 {
        let lines = self.0.lines().filter(|line| !line.starts_with(SEEN_PREFIX));
        lines.filter(|line| audit == Audit::Hash || !line.starts_with(CALLS_PREFIX)).fold(0, digest_of)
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
        socket.release_cpu();
        bytes.ok_or_else(|| self.failure())
    }

    /// Why a supervisor has ended, where it should have waited with its snapshot.
    fn failure(&self) -> String {
        match self.ending() {
            Some(Ending::Broken(why)) => why,
            _ => ENDS_EARLY.to_owned(),
        }
    }

    /// Sends a request, and appends lines until the supervisor ends (`None`) or waits with a snapshot (its size in bytes).
    fn extend(&mut self, socket: &mut RunSocket, request: &RunRequest, costs: &mut Costs) -> io::Result<Option<u64>> {
        request.send(&mut socket.stream)?;
        let mut lines = BufReader::new(socket.take((TRANSCRIPT_BYTES_MAX - self.0.len()) as u64));
        let mut clock = SystemClock::default();
        while let length @ 1.. = lines.read_line(&mut self.0)? {
            let start = self.0.len() - length;
            // No record is judged meanwhile, so the run would seem to hang.
            underway::reach(start as u64, Timestamp(0));
            // These two kinds of lines are cut out of the transcript. Taking the clock restarts it for the next point.
            if self.0[start..].starts_with(POINT_PREFIX)
                && let Line::BranchPoint(point) = Line::decode(&self.0.split_off(start))?
            {
                costs.push((point, std::mem::take(&mut clock).now().monotonic.0));
            } else if self.0[start..].starts_with(FROZEN_PREFIX)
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
