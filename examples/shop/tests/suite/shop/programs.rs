//! Starts the programs, each in a process of its own, on a free port.

use std::{path::Path, process::Stdio, time::Duration};

use rustix::process::{Pid, Signal, kill_process};
use tokio::{
    io::{AsyncBufReadExt, BufReader, Lines},
    process::{Child, ChildStderr, Command},
    time::timeout,
};

/// Beyond this a program is stuck.
const PATIENCE: Duration = Duration::from_secs(30);

/// A program that listens. It is killed when this is dropped.
pub(crate) struct Program {
    child: Child,
    logs: Lines<BufReader<ChildStderr>>,
    pub(crate) url: String,
}

impl Program {
    /// A shop on the file `shop.db` in this folder.
    pub(crate) async fn shop(folder: &Path, payments: &str, settings: &[(&str, &str)]) -> Self {
        let mut command = shop(folder);
        command.env("SHOP_PAYMENTS", payments).env("SHOP_RETRY_MS", "20").envs(settings.iter().copied());
        Self::start(command).await
    }

    /// A payment provider on the file `payments.db` in this folder.
    pub(crate) async fn payments(folder: &Path) -> Self {
        let mut command = Command::new(env!("CARGO_BIN_EXE_payments"));
        command.current_dir(folder).env("PAYMENTS_LISTEN", "127.0.0.1:0");
        Self::start(command).await
    }

    async fn start(mut command: Command) -> Self {
        let mut child = command.stderr(Stdio::piped()).kill_on_drop(true).spawn().expect("starts");
        let logs = BufReader::new(child.stderr.take().expect("is piped")).lines();
        let mut program = Self { child, logs, url: String::new() };
        let line = program.logged("listening on ").await;
        let (_, address) = line.rsplit_once(' ').expect("the address is last");
        program.url = format!("http://{address}");
        program
    }

    /// Waits for a line in the log.
    pub(crate) async fn logged(&mut self, text: &str) -> String {
        let mut before = Vec::new();
        loop {
            match timeout(PATIENCE, self.logs.next_line()).await {
                Ok(Ok(Some(line))) if line.contains(text) => return line,
                Ok(Ok(Some(line))) => before.push(line),
                end => panic!("{text:?} was not logged, but {before:#?}, then {end:?}"),
            }
        }
    }

    pub(crate) async fn kill(mut self) {
        self.child.kill().await.expect("was alive");
    }

    /// Sends SIGTERM; the exit code.
    pub(crate) async fn terminate(mut self) -> Option<i32> {
        let id = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed())).expect("is alive");
        kill_process(id, Signal::TERM).expect("is ours");
        timeout(PATIENCE, self.child.wait()).await.expect("ends").expect("is ours").code()
    }
}

/// The command that starts a shop.
pub(crate) fn shop(folder: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_dacapo-example-shop"));
    command.current_dir(folder).env("SHOP_LISTEN", "127.0.0.1:0").env("NO_PROXY", "127.0.0.1");
    command
}
