//! Starts and stops the prepared services once more, from their prepared disks, and reports what that has changed.
//!
//! Every run would begin with such a second start. The [engine](crate::engine) draws conclusions from this evidence:
//!
//! * a service ends, and does not come up;
//! * rows of a database differ;
//! * Redis gets a command that adds to a key each time;
//! * a file with data differs, as [`files`] judges it.

mod files;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs, io,
    ops::Range,
    path::PathBuf,
};

use dacapo_preload::observed::steps::{StepCall, StepKind};

use self::files::{Change, FirstUse};
use super::Run;
use crate::{
    disk::MachineFiles,
    observe::protocols::{
        conversation::{Conversation, Protocol},
        message::Body,
    },
    run_request::{Ending, Line, Packet, SecondStart, prepared_hosts},
    tables::Files as _,
};

/// The Redis commands that are not idempotent: each repetition adds something.
const ADDING: &str = "LPUSH RPUSH LINSERT APPEND XADD INCR INCRBY INCRBYFLOAT DECR DECRBY HINCRBY HINCRBYFLOAT ZINCRBY";

/// What is seen during a second start.
#[derive(Default)]
pub(super) struct Watch {
    /// By host and by the path under which the host sees the file.
    first_uses: BTreeMap<(usize, PathBuf), FirstUse>,
    conversations: BTreeMap<u64, Conversation>,
    /// The hosts that serve SQL or Redis. Their data is not judged by their files.
    databases: BTreeSet<usize>,
    found: SecondStart,
}

impl Run<'_> {
    /// Performs a whole second-start run.
    pub(super) fn run_second_start(&mut self) -> io::Result<Ending> {
        self.second_start = Some(Watch::default());
        self.network.sent.get_or_insert_default();
        self.preparing.completed = (0..self.starts.len()).filter(|n| self.starts[*n].is_done).collect();
        let programs = self.prepared_programs();
        for program in &programs {
            self.start_first(program.clone())?;
        }
        self.await_first_starts()?;

        let mut watch = self.second_start.take().unwrap_or_default();
        for &n in self.preparing.ends.keys().filter(|n| !self.listens_outside(**n)) {
            watch.found.effects.insert(n, "does not come up".to_owned());
        }
        watch.found.calls.clone_from(&self.network.met);
        watch.databases.extend(self.database_hosts());
        // The first start was stopped too, which removes lock files and the rows by which workers announce themselves.
        for program in programs.into_iter().rev().filter(|it| !watch.databases.contains(&it.start)) {
            self.stop_program(program)?;
        }
        for files in self.machines.files(self.specs) {
            watch.compare_files(&files);
        }
        watch.found.readings = self.read_each_store()?;
        self.report(&Line::SecondStart(watch.found))?;
        Ok(Ending::Done)
    }

    /// The hosts of each program whose first start is prepared, and that each run starts again.
    fn prepared_programs(&self) -> Vec<Range<usize>> {
        let (mut programs, mut first) = (Vec::new(), 0);
        for instances in prepared_hosts(self.specs).chunk_by(|one, other| one.service == other.service) {
            if instances[0].first_start.is_prepared && !self.starts[first].is_done {
                programs.push(first..first + instances.len());
            }
            first += instances.len();
        }
        programs
    }
}

impl Watch {
    pub(super) fn observe_call(&mut self, host: usize, call: &StepCall<'_>) {
        let (name, first_use) = match call.kind {
            _ if call.result < 0 => return,
            StepKind::Open | StepKind::Read => (call.path, FirstUse::Read),
            StepKind::Create | StepKind::Delete => (call.path, FirstUse::Replaced),
            // For a rename, `data` is the new path.
            StepKind::Rename => (call.data, FirstUse::Replaced),
            _ => return,
        };
        self.first_uses.entry((host, String::from_utf8_lossy(name).into_owned().into())).or_insert(first_use);
    }

    pub(super) fn observe_packet(&mut self, packet: &Packet) {
        if packet.bytes.is_empty() {
            return;
        }
        let [caller, listener] = packet.hosts;
        let conversation = self.conversations.entry(packet.connection).or_default();
        let messages = conversation.feed(packet.way, &packet.bytes);
        if conversation.protocol != Protocol::Redis {
            return;
        }
        self.databases.extend((caller != listener).then_some(listener));
        for message in messages {
            if let Body::Command(words, _) = message.body
                && ADDING.split(' ').any(|verb| verb == words[0])
            {
                self.found.effects.entry(caller).or_insert_with(|| format!("repeats {} in Redis", words[0]));
            }
        }
    }

    fn compare_files(&mut self, files: &MachineFiles<'_>) {
        let opened = files.opened_plain_files();
        for host in files.hosts.iter().filter(|host| host.spec.first_start.is_prepared) {
            if self.databases.contains(&host.index) {
                continue;
            }
            let mut changes = Vec::new();
            for path in &opened {
                let Some(name) = host.name_of(path) else { continue };
                let [before, after] = [files.original(path), files.current(path)].map(|real| fs::read(real?).ok());
                let first_use = self.first_uses.get(&(host.index, name.clone())).copied();
                changes.extend(Change::new(name, before.as_deref(), &after.unwrap_or_default(), first_use));
            }
            if let Some(effect) = files::effect(&changes, host.spec.first_start.is_own_code) {
                self.found.effects.entry(host.index).or_insert(effect);
            }
        }
    }
}
