//! Ordinary programs on a machine's disk: what they see, and what a power cut leaves them.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Write as _,
    io::{Read as _, Write as _},
    os::unix::{fs::MetadataExt as _, net::UnixStream},
    path::{Path, PathBuf},
    rc::Rc,
    sync::atomic::Ordering::Relaxed,
};

use dacapo_disk::Cut;
use dacapo_preload::{
    abi::{S_IFDIR, S_IFLNK, S_IFMT},
    message::Message,
};

use super::{Disk, SharedDisk};
use crate::{
    fork_server::{ForkServer, ForkServerError},
    supervisor::process::{Code, Process, Turn},
    supervisor::{host, inbox::InboxItem},
};

mod containers;
mod copies;
mod programs;
mod sqlite;

/// What a supervisor of a process of its own has written; none where programs cannot be simulated.
fn supervised(supervise: fn(UnixStream)) -> Option<String> {
    let server = match ForkServer::start(supervise) {
        Err(ForkServerError::Unsupported) => {
            dacapo_testkit::skip("programs cannot be simulated here");
            return None;
        }
        server => server.expect("this program can be started again"),
    };
    let mut text = String::new();
    server.begin_run().expect("it waits for runs").read_to_string(&mut text).expect("it writes text");
    Some(text)
}

/// A folder of this process.
fn folder(name: &str) -> PathBuf {
    let shared = PathBuf::from("/dev/shm");
    let parent = if shared.is_dir() { shared } else { std::env::temp_dir() };
    parent.join(format!("dacapo-test-{}-{name}", std::process::id()))
}

/// A machine, for as long as the test goes on.
struct Machine {
    folder: PathBuf,
    disk: SharedDisk,
    now_ns: u64,
    lives: u64,
}

impl Machine {
    fn new(name: &str, can_lose_power: bool) -> Self {
        let folder = folder(name);
        let disk = Disk::new(folder.join("disk"), 1, can_lose_power).expect("a folder can be made");
        Self { folder, disk: Rc::new(disk.into()), now_ns: 0, lives: 0 }
    }

    fn root(&self) -> PathBuf {
        self.disk.borrow().root.clone()
    }

    fn start(&mut self, code: Code) -> Process {
        self.lives += 1;
        let process = Process::start(code, |page| {
            page.seed.store(self.lives, Relaxed);
            page.wall_origin_ns.store(1_767_225_600_000_000_000, Relaxed);
            self.disk.borrow_mut().prepare(page);
            Some(Rc::clone(&self.disk))
        });
        process.expect("a process can be started")
    }

    /// Runs processes side by side until all have ended, or so much time has passed; what each has written.
    fn run(&mut self, codes: Vec<Code>, at_most_ns: u64) -> Vec<String> {
        let until = self.now_ns.saturating_add(at_most_ns);
        let mut processes: Vec<_> = codes.into_iter().map(|code| Some((self.start(code), self.now_ns))).collect();
        let mut texts = vec![String::new(); processes.len()];
        while let Some(next) = processes.iter().flatten().map(|(_, wakes)| *wakes).min().filter(|next| *next < until) {
            self.now_ns = self.now_ns.max(next);
            for (place, text) in processes.iter_mut().zip(&mut texts) {
                let Some((process, wakes)) = place.as_mut().filter(|(_, wakes)| *wakes <= self.now_ns) else {
                    continue;
                };
                let turn = process.run(self.now_ns, 0);
                for item in process.receive().expect("can be read") {
                    match item {
                        InboxItem::Line(line) => text.push_str(&line),
                        InboxItem::Message(Message::Uncompiled(_)) => text.push_str("no bytecode"),
                        _ => continue,
                    }
                    text.push('\n');
                }
                match turn {
                    Turn::Rests { until_ns } => *wakes = until_ns,
                    Turn::Ended(end) => {
                        // Writing to a text does not fail.
                        let _ = writeln!(text, "{end:?}");
                        *place = None;
                    }
                }
            }
            self.disk.borrow_mut().maintain(self.now_ns).expect("the journal can be read");
        }
        for (process, _) in processes.into_iter().flatten() {
            process.kill();
        }
        self.now_ns = self.now_ns.max(until.min(self.now_ns + 1_000_000));
        texts
    }

    /// Runs one program to its end.
    fn call(&mut self, program: &str, arguments: &[&str]) -> String {
        let arguments: Vec<String> = arguments.iter().copied().map(str::to_owned).collect();
        let variables = [("HOME", "/root"), ("PATH", "/usr/bin:/bin")].map(|(name, value)| (name.into(), value.into()));
        let code = Code::Program(host::executable(program, &arguments, &variables));
        self.run(vec![code], u64::MAX).remove(0)
    }
}

/// All that is below a folder, with types, permissions and content.
fn snapshot(folder: &Path) -> BTreeMap<PathBuf, (u32, Vec<u8>)> {
    let mut all = BTreeMap::new();
    for entry in std::fs::read_dir(folder).expect("it is there") {
        let path = entry.expect("it can be read").path();
        let mode = std::fs::symlink_metadata(&path).expect("it is there").mode();
        let bytes = match mode & S_IFMT {
            S_IFDIR => {
                all.append(&mut snapshot(&path));
                Vec::new()
            }
            S_IFLNK => std::fs::read_link(&path).expect("it is a link").into_os_string().into_encoded_bytes(),
            _ => std::fs::read(&path).expect("it can be read"),
        };
        all.insert(path, (mode, bytes));
    }
    all
}

/// What is different after a power cut that loses nothing: whatever the journal does not know.
fn differences(machine: &mut Machine) -> Vec<String> {
    let nothing_lost = Cut { written_permille: 1_000, torn_permille: 0, entries_lost_permille: 0 };
    let before = snapshot(&machine.root());
    machine.disk.borrow_mut().cut(nothing_lost).expect("a journal was written");
    let after = snapshot(&machine.root());
    let paths: BTreeSet<&PathBuf> = before.keys().chain(after.keys()).collect();
    let different = paths.into_iter().filter(|path| before.get(*path) != after.get(*path));
    let shown = |found: Option<&(u32, Vec<u8>)>| found.map(|(mode, bytes)| format!("{mode:o} {} bytes", bytes.len()));
    different
        .map(|path| format!("{}: {:?} -> {:?}", path.display(), shown(before.get(path)), shown(after.get(path))))
        .collect()
}

impl Drop for Machine {
    fn drop(&mut self) {
        // What is left is in memory, and belongs to nobody.
        let _ = std::fs::remove_dir_all(&self.folder);
    }
}
