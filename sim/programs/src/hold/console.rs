//! The user's side of a paused run (a *hold*): the command prompt, and the prompts of pdb, Python's debugger.

use std::{
    collections::BTreeMap,
    env, fs,
    io::{self, IsTerminal as _},
    net::Shutdown,
    os::{fd::AsFd as _, unix::net::UnixStream},
    path,
    time::Duration,
};

use dacapo_core::{Timestamp, readable::readable};
use dacapo_preload::attended::PDB_PROMPT;

use super::{
    action::{Action, HELP},
    gdb::Gdb,
    terminal::{self, TerminalLoan, prompt, show},
    wire,
};
use crate::attendance::{HeldHost, HoldState, Order, Reply, Stop, Target};

/// The exit code for a command that cannot be carried out, as for other usage errors.
const REFUSED: u8 = 2;

/// How often to check for Ctrl-C while a command runs.
const INTERRUPT_EVERY: Duration = Duration::from_millis(50);

#[derive(Default)]
pub(super) struct Console {
    /// The action to perform at the first hold, instead of prompting.
    pub(super) action: Option<Action>,
    /// The hold that is still to come.
    pub(super) awaited: Option<Target>,
    pub(super) has_held: bool,
    /// The exit code, if the user quit the run at a hold.
    pub(super) quit_code: Option<u8>,
    /// The lines that were typed into pdb.
    pub(super) typed: Vec<String>,
    /// A gdb that stays attached while the run continues.
    pub(super) gdb: Option<Gdb>,
    /// Whether `exec` has changed the run, which therefore cannot continue.
    pub(super) is_modified: bool,
}

/// What follows an action.
enum Next {
    /// The run stays paused. The value is the action's exit code.
    Stay(u8),
    Continue(Option<Target>),
    Quit,
}

impl Console {
    /// Handles a stop of the run. Returns when the run continues, or with an error if the user quits.
    pub(super) fn handle_stop(&mut self, stop: Stop, socket: &UnixStream) -> io::Result<()> {
        match stop {
            Stop::Held(held) => self.hold(held, socket),
            Stop::Prompt { host, at_us, output } => {
                let line = self.prompt_pdb(&host, at_us, &output);
                self.typed.push(line.clone());
                if matches!(line.as_str(), "q" | "quit" | "exit") {
                    return self.leave(0, socket);
                }
                wire::send(socket, &Order::Type(line), &[])
            }
        }
    }

    fn prompt_pdb(&self, host: &str, at_us: u64, mut output: &str) -> String {
        if self.gdb.is_some() || self.action.is_some() {
            return "continue".to_owned();
        }
        let is_new_breakpoint = self.typed.last().is_none_or(|last| matches!(last.as_str(), "c" | "cont" | "continue"));
        if is_new_breakpoint {
            show(format_args!("{host} is at a breakpoint, at {}", Timestamp(at_us)));
            // pdb's output begins with the source location. Everything before that is the host's log.
            output = output.rfind("\n> ").map_or(output, |at| &output[at + 1..]);
        }
        prompt(&format!("{output}{PDB_PROMPT}")).unwrap_or_else(|| "quit".to_owned())
    }

    fn hold(&mut self, mut held: HoldState, socket: &UnixStream) -> io::Result<()> {
        let colon = if held.after.is_empty() { "" } else { ": " };
        show(format_args!("held at step {}, {}{colon}{}", held.step, Timestamp(held.at_us), readable(&held.after)));
        // A given action is performed once, instead of prompting.
        let given = self.action.take();
        let mut code = 0;
        let is_first_hold = !std::mem::replace(&mut self.has_held, true);
        if is_first_hold && given.is_none() {
            show_help(&held.hosts);
        }
        loop {
            let action = given.clone().map_or_else(prompt_action, Ok).map_err(io::Error::other);
            match action.and_then(|action| self.act(action, &mut held, socket)) {
                Ok(Next::Stay(last)) => code = last,
                Ok(Next::Quit) => break,
                Ok(Next::Continue(target)) => {
                    self.awaited = target;
                    return wire::send(socket, &Order::Continue(target), &[]);
                }
                Err(error) if error.kind() == io::ErrorKind::Other => {
                    show(format_args!("error: {error}"));
                    code = REFUSED;
                }
                Err(error) => return Err(error),
            }
            if given.is_some() {
                break;
            }
        }
        self.leave(code, socket)
    }

    /// Waits until the supervisor has ended the hosts.
    fn leave(&mut self, code: u8, mut socket: &UnixStream) -> io::Result<()> {
        self.quit_code = Some(code);
        socket.shutdown(Shutdown::Write)?;
        io::copy(&mut socket, &mut io::sink())?;
        Err(io::ErrorKind::ConnectionAborted.into())
    }

    /// Performs an action. After an error of the kind `Other`, the run is still paused.
    fn act(&mut self, action: Action, held: &mut HoldState, socket: &UnixStream) -> io::Result<Next> {
        const MODIFIED: &str = "the run cannot go on, since `exec` has changed it; replay it again";
        match action {
            Action::Exec(host, command) => {
                let order = Order::Exec(find_host(&held.hosts, &host)?, with_terminal(command));
                self.is_modified = true;
                let _terminal = TerminalLoan::new();
                wire::send(socket, &order, &[io::stdin().as_fd(), io::stdout().as_fd(), io::stderr().as_fd()])?;
                while !wire::is_readable(socket, INTERRUPT_EVERY) {
                    if terminal::take_interrupt() {
                        wire::send(socket, &Order::Interrupt, &[])?;
                    }
                }
                read_reply(socket, held)
            }
            Action::Copy(host, folder) => {
                let (n, target) = (find_host(&held.hosts, &host)?, path::absolute(&folder).map_err(io::Error::other)?);
                let is_in_project = env::current_dir().is_ok_and(|here| target.parent() == Some(&here));
                wire::send(socket, &Order::Copy(n, target), &[])?;
                let next = read_reply(socket, held)?;
                show(format_args!("copied the files of {} to {}", held.hosts[n].name, folder.display()));
                if is_in_project {
                    show(
                        "note: programs may see this new directory, and then run differently; move it away before a replay",
                    );
                }
                Ok(next)
            }
            Action::Gdb(host, arguments) => {
                let missing =
                    |error| io::Error::other(format!("cannot start gdb: {error}; install it, or put it into PATH"));
                let gdb = Gdb::attach(find_process(&held.hosts, &host)?, &arguments).map_err(missing)?;
                if gdb.has_resumed && !self.is_modified {
                    self.gdb = Some(gdb);
                    return Ok(Next::Continue(None));
                }
                if gdb.has_resumed {
                    show(format_args!("error: {MODIFIED}. Ctrl-C returns to gdb."));
                }
                Ok(Next::Stay(gdb.wait()))
            }
            Action::Continue(_) if self.is_modified => Err(io::Error::other(MODIFIED)),
            Action::Continue(Some(target)) if is_past(target, held) => {
                Err(io::Error::other("the run is past that already; name a later moment, or replay it again"))
            }
            Action::Continue(target) => Ok(Next::Continue(target)),
            Action::Help => {
                show_help(&held.hosts);
                Ok(Next::Stay(0))
            }
            Action::Quit => Ok(Next::Quit),
        }
    }
}

fn is_past(target: Target, held: &HoldState) -> bool {
    matches!(target, Target::Step(step) if step <= held.step) || matches!(target, Target::Time(us) if us < held.at_us)
}

fn prompt_action() -> Result<Action, String> {
    let Some(line) = std::iter::from_fn(|| prompt("(hold) ")).find(|line| !line.is_empty()) else {
        return Ok(Action::Quit);
    };
    Action::parse(&shlex::split(&line).ok_or("a quotation mark is not closed")?)
}

fn read_reply(socket: &UnixStream, held: &mut HoldState) -> io::Result<Next> {
    let ((result, hosts), _) = wire::receive::<Reply>(socket)?;
    held.hosts = hosts;
    result.map(Next::Stay).map_err(io::Error::other)
}

/// Puts `TERM=...` before a command, since programs need to know the terminal type.
fn with_terminal(command: Vec<String>) -> Vec<String> {
    let kind = env::var("TERM").ok().filter(|_| io::stdin().is_terminal());
    kind.map(|kind| format!("TERM={kind}")).into_iter().chain(command).collect()
}

/// Returns the index of a host. The name of a service stands for its first instance.
fn find_host(hosts: &[HeldHost], name: &str) -> io::Result<usize> {
    let index = hosts.iter().position(|it| it.name == name).or_else(|| hosts.iter().position(|it| it.service == name));
    index.ok_or_else(|| {
        let names: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        io::Error::other(format!("the run has no host {name}; it has: {}", names.join(", ")))
    })
}

/// Returns the process id that `name` stands for: a process of the run with that id, or that host's last running process.
fn find_process(hosts: &[HeldHost], name: &str) -> io::Result<u32> {
    if let Some(process) = name.parse().ok().filter(|it| hosts.iter().any(|host| host.processes.contains(it))) {
        return Ok(process);
    }
    let ran_last = hosts[find_host(hosts, name)?].processes.first().copied();
    ran_last.ok_or_else(|| io::Error::other(format!("{name} has no process now; hold at a moment at which it is up")))
}

fn show_help(hosts: &[HeldHost]) {
    let width = hosts.iter().map(|host| host.name.len()).max().unwrap_or_default();
    for host in hosts {
        let mut programs = BTreeMap::<String, Vec<String>>::new();
        for process in &host.processes {
            let name = fs::read_to_string(format!("/proc/{process}/comm")).unwrap_or_default();
            programs.entry(readable(name.trim()).to_string()).or_default().push(process.to_string());
        }
        let programs: Vec<String> = programs.iter().map(|(name, all)| format!("{name} {}", all.join(" "))).collect();
        let programs = if programs.is_empty() { "no process".to_owned() } else { programs.join(", ") };
        show(format_args!("  {:width$}  {programs}", host.name));
    }
    show(format_args!("\n{HELP}"));
}
