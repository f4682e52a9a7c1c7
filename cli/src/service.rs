//! `dacapo service`: runs a Lua script as an instance of a service, until Ctrl-C.
//!
//! If the bus goes away, the instance reconnects. If the script changes, it is reloaded on the same port, and its state
//! is rebuilt from the log; a script that does not load is ignored, and the running one continues.

pub(crate) mod outsides;
mod rust;
pub(crate) mod serviced;

use std::{
    net::TcpListener,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use dacapo_core::{InstanceName, ServiceName};
use dacapo_service::{
    InstanceConfig, Machine, Service as _, ServiceRunner,
    lua::{LuaLimits, LuaMachine, LuaService, LuaSettings, Meaning, Script, ScriptError, StateAt},
};
use dacapo_terminal::{
    Terminal,
    exit::{Exit, Usage},
    interrupt::Interrupt,
    strong,
};
use serde::Serialize;
use tokio::{sync::oneshot, time::sleep};

use crate::{arguments::ServiceArguments, logging, production};

/// How often the script is checked for changes.
const SCRIPT_POLL_INTERVAL: Duration = Duration::from_millis(500);

/// An unreadable script is logged only after this many failures in a row, since the file may be missing while it is saved.
const READ_FAILURES_TO_LOG: u32 = 4;

/// The longest that one call of a handler may take: a third of the bus's default deadline of a delivery.
const CALL_MAX: Duration = Duration::from_secs(5);

#[derive(Serialize)]
struct Running {
    service: String,
    instance: String,
    script: String,
    bus: String,
    http: Option<String>,
    state: String,
}

/// Runs the script.
pub(crate) fn run(terminal: &Terminal, arguments: &ServiceArguments) -> anyhow::Result<Exit> {
    if let Some(service) = arguments.script.to_str().and_then(|name| name.strip_prefix(rust::PREFIX)) {
        return rust::run(terminal, arguments, service);
    }
    logging::start();
    let listener = arguments.listen.map(bind).transpose()?;
    let meaning = arguments.old.then(|| Meaning::old("--old was given"));
    run_script(terminal, arguments, listener.as_ref(), &ScriptFile { path: arguments.script.clone(), meaning })
}

/// The path of a script, and its semantics (`Meaning`: the old platform's or the current ones) if the command line sets them.
#[derive(Clone)]
struct ScriptFile {
    path: PathBuf,
    meaning: Option<Meaning>,
}

impl ScriptFile {
    fn read(&self) -> Result<Script, ScriptError> {
        let script = Script::read(&self.path)?;
        Ok(match self.meaning.clone() {
            Some(meaning) => script.with_meaning(meaning),
            None => script,
        })
    }
}

fn run_script(
    terminal: &Terminal,
    arguments: &ServiceArguments,
    listener: Option<&TcpListener>,
    file: &ScriptFile,
) -> anyhow::Result<Exit> {
    let bus = arguments.client.hosts(&arguments.bus)?;
    let interrupt = Interrupt::listen()?;
    let mut script = file.read().map_err(usage)?;
    let mut previous = None;
    loop {
        let instance = ScriptInstance::load(arguments, &script, &bus)?;
        let name = instance.service.name();
        match instance.service.meaning() {
            old if old.is_old() => tracing::info!("{}: {old}", script.file()),
            current => tracing::debug!("{}: {current}", script.file()),
        }
        match previous.replace(name.clone()) {
            None => instance.announce(terminal, listener)?,
            Some(previous) if previous != name => tracing::warn!(
                "the script registers as {name} now, and no longer as {previous}; to the bus {name} is another service, so \
                 its listeners are called for every event of the log, also for those that {previous} has handled"
            ),
            Some(_) => {}
        }
        match instance.run(file, arguments, listener, &interrupt)? {
            Some(changed) => {
                tracing::info!("the script has changed; rebuilding its state from the log");
                script = changed;
            }
            None => return Ok(Exit::Passed),
        }
    }
}

/// The listener stays open while the script is reloaded.
fn bind(address: std::net::SocketAddr) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind(address)
        .with_context(|| format!("cannot listen at {address}; stop what uses the port, or choose another address"))?;
    listener.set_nonblocking(true)?;
    Ok(listener)
}

/// Builds the runner of an instance from the command line's settings.
fn build_runner(
    arguments: &ServiceArguments,
    service: ServiceName,
    instance: &InstanceName,
    make: impl FnOnce(InstanceConfig) -> Box<dyn Machine> + Send + 'static,
    listener: Option<&TcpListener>,
) -> anyhow::Result<ServiceRunner> {
    let mut runner = ServiceRunner::of(service, make, &arguments.bus).instance(instance.as_str());
    if let Some(secret) = arguments.client.secret()? {
        runner = runner.token(secret.reveal());
    }
    if let Some(path) = &arguments.client.tls_ca {
        runner = runner.tls_ca(path);
    }
    for (name, address) in arguments.outsides.addresses()? {
        runner = runner.outside(name, address);
    }
    if let Some(states_max) = arguments.states_max {
        runner = runner.states_max(states_max as usize);
    }
    if let Some(listener) = listener {
        runner = runner.listen_on(listener.try_clone()?);
    }
    Ok(runner)
}

#[expect(clippy::needless_pass_by_value, reason = "it is passed to `map_err`")]
fn usage(error: ScriptError) -> anyhow::Error {
    Usage::error(error.to_string())
}

/// An instance that is about to run this version of the script.
struct ScriptInstance {
    service: LuaService,
    name: InstanceName,
    state: StateAt,
    bus: String,
}

impl ScriptInstance {
    fn load(arguments: &ServiceArguments, script: &Script, bus: &str) -> anyhow::Result<Self> {
        let world = production::world("service");
        let limits = LuaLimits { time: Some((Arc::clone(&world.clock), CALL_MAX)), ..LuaLimits::default() };
        let settings = LuaSettings { limits, ..LuaSettings::default() };
        let service = LuaService::load(script, &settings).map_err(usage)?;
        arguments.outsides.check_addresses(&service)?;
        let name = arguments.instance.clone().unwrap_or_else(|| format!("{}-1", service.name()));
        let name = InstanceName::new(name).map_err(|error| Usage::error(format!("--instance: {error}")))?;
        let state = arguments.state.clone().unwrap_or_else(|| {
            let file: PathBuf = arguments.script.with_file_name(format!("{name}.state.db"));
            StateAt::Sqlite(file)
        });
        Ok(Self { service, name, state, bus: bus.to_owned() })
    }

    fn announce(&self, terminal: &Terminal, listener: Option<&TcpListener>) -> anyhow::Result<()> {
        let http = listener.map(TcpListener::local_addr).transpose()?.map(|address| format!("http://{address}"));
        let running = Running {
            service: self.service.name().to_string(),
            instance: self.name.to_string(),
            script: self.service.script().file().to_owned(),
            bus: self.bus.clone(),
            http: http.clone(),
            state: self.state.to_string(),
        };
        terminal.object("running", &running);
        terminal.line(format_args!(
            "{} {} of {}  bus {}  {}  state {}  (Ctrl-C stops it)",
            strong("service"),
            self.name,
            running.script,
            self.bus,
            http.unwrap_or_else(|| "no HTTP".to_owned()),
            self.state,
        ));
        Ok(())
    }

    /// Runs until Ctrl-C, or until there is a new version of the script that loads.
    fn run(
        self,
        file: &ScriptFile,
        arguments: &ServiceArguments,
        listener: Option<&TcpListener>,
        interrupt: &Interrupt,
    ) -> anyhow::Result<Option<Script>> {
        let Self { service, name, state, .. } = self;
        let (code, is_old) = (service.script().code(), service.meaning().is_old());
        if let StateAt::Sqlite(path) = &state {
            check_writable(path)?;
        }
        let service = service.kept_at(&state, name.as_str(), arguments.client.tls_ca.as_deref())?;
        let read_failure = service.read_failure();
        let service_name = service.name();
        let make = move |config| -> Box<dyn Machine> { Box::new(LuaMachine::new(service, config)) };
        let runner = build_runner(arguments, service_name, &name, make, listener)?;
        let (sender, mut changed_script) = oneshot::channel();
        let (interrupt, file) = (interrupt.clone(), file.clone());
        let outsides = arguments.outsides.clone();
        let stop = async move {
            tokio::select! {
                biased;
                () = interrupt.wait() => {}
                // The receiver is read after the runner has stopped.
                script = wait_for_change(&file, code, is_old, &outsides) => drop(sender.send(script)),
            }
        };
        let runtime =
            tokio::runtime::Builder::new_current_thread().enable_all().build().context("cannot start the runtime")?;
        runtime.block_on(runner.shutdown(stop).run())?;
        if let Some(error) = read_failure.get() {
            anyhow::bail!("{state}: {error}");
        }
        Ok(changed_script.try_recv().ok())
    }
}

/// Checks that the file and its folder are writable. SQLite needs both, and does not say why it cannot open a file.
fn check_writable(file: &Path) -> anyhow::Result<()> {
    let folder = file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    for path in [folder].into_iter().chain(file.exists().then_some(file)) {
        if let Err(error) = rustix::fs::access(path, rustix::fs::Access::WRITE_OK) {
            anyhow::bail!(
                "cannot keep the state in {}, since {} cannot be written: {error}; choose another place with --state \
                 sqlite:FILE, or --state memory",
                file.display(),
                path.display()
            );
        }
    }
    Ok(())
}

/// Waits for a new version of the script that loads. `code` is the running version's digest, and `is_old` its semantics.
async fn wait_for_change(file: &ScriptFile, code: u32, is_old: bool, outsides: &outsides::OutsideArguments) -> Script {
    // `refused` is the digest of the last version that was refused, so that it is reported only once.
    let (mut refused, mut read_failures) = (code, 0);
    loop {
        sleep(SCRIPT_POLL_INTERVAL).await;
        let script = match file.read() {
            Ok(script) => script,
            Err(error) => {
                read_failures += 1;
                if read_failures == READ_FAILURES_TO_LOG {
                    tracing::error!(%error, "the script cannot be read any more; the old version continues");
                }
                continue;
            }
        };
        read_failures = 0;
        if script.code() == code || script.code() == refused {
            continue;
        }
        let loaded = LuaService::load(&script, &LuaSettings::default()).map_err(usage);
        match loaded.and_then(|service| outsides.check_addresses(&service).map(|()| service)) {
            Ok(service) if service.meaning().is_old() != is_old => {
                refused = script.code();
                tracing::error!(
                    "in the changed script {}; the running version has the other one, and continues; restart the service \
                     if that is intended",
                    service.meaning()
                );
            }
            Ok(_) => return script,
            Err(error) => {
                refused = script.code();
                tracing::error!(%error, "the changed script does not load; the old version continues");
            }
        }
    }
}
