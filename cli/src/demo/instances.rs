//! The instances of the demo: the bank's three services in Rust, `nectar` in Lua, and the follower that feeds the web
//! page.

use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    path::Path,
    sync::Arc,
    time::Duration,
};

use anyhow::Context as _;
use dacapo_bank::lua::NECTAR;
use dacapo_properties::Scenario as _;
use dacapo_service::{
    InstanceConfig, Machine,
    lua::{LuaMachine, LuaService, LuaSettings, StateAt},
};
use dacapo_web::{SharedLedger, follower};
use futures_util::future::join_all;

use super::{
    DemoArguments,
    bus::DemoBus,
    process::{Factory, Process},
};

/// How many instances `nectar` has.
const NECTAR_INSTANCES: u16 = 2;

/// The demo's processes.
pub(super) struct Instances {
    pub(super) processes: Vec<Process>,
    /// Each service with the URL of its first instance.
    pub(super) links: Vec<(String, String)>,
}

impl Instances {
    /// Starts all instances on this thread's `LocalSet`. Their files are stored beside the store.
    pub(super) fn start(ledger: &Arc<SharedLedger>, bus: &DemoBus, arguments: &DemoArguments) -> anyhow::Result<Self> {
        let DemoArguments { service_port: first_port, states_max, .. } = arguments;
        let db = arguments.base_path()?;
        let states_max = states_max.map(|states_max| states_max as usize);
        let new = |service: &str, name: String, make: Factory| {
            Process::new(service, name, make, bus).with_states_max(states_max)
        };
        let mut instances = Self { processes: Vec::new(), links: Vec::new() };
        let mut port = *first_port;
        // Port 0 gives each service any free port.
        let mut next = || {
            let address = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), port);
            port = if port == 0 { 0 } else { port.saturating_add(1) };
            address
        };
        for spec in dacapo_bank::bank().services() {
            let address = next();
            for number in 1..=spec.instances {
                let make = Arc::clone(&spec.make);
                let make: Factory = Arc::new(move |config| Ok(make(config)));
                let process = new(spec.name.as_str(), format!("{}-{number}", spec.name), make);
                instances.add(if number == 1 { process.listening(address)? } else { process })?;
            }
        }
        let address = next();
        for number in 1..=NECTAR_INSTANCES {
            let name = format!("{NECTAR}-{number}");
            let state = db.with_extension(format!("{name}.state.db"));
            let path = state.clone();
            let make: Factory = Arc::new(move |config| nectar(&path, config));
            let process = new(NECTAR, name, make).with_state_file(state);
            instances.add(if number == 1 { process.listening(address)? } else { process })?;
        }
        let ledger = Arc::clone(ledger);
        let make: Factory = Arc::new(move |config| Ok(follower::machine(&ledger, config)));
        instances.add(new(follower::NAME, format!("{}-1", follower::NAME), make))?;
        Ok(instances)
    }

    fn add(&mut self, mut process: Process) -> anyhow::Result<()> {
        process.start()?;
        if let Some(address) = process.address() {
            self.links.push((process.service.clone(), format!("http://{address}")));
        }
        self.processes.push(process);
        Ok(())
    }

    /// The process of this name.
    ///
    /// # Panics
    /// If there is no such process. All names come from this list.
    pub(super) fn by_name(&mut self, name: &str) -> &mut Process {
        self.processes.iter_mut().find(|process| process.name == name).expect("names come from the processes")
    }

    /// The address of a service, as `host:port`.
    pub(super) fn address(&self, service: &str) -> anyhow::Result<String> {
        let mut services =
            self.processes.iter().filter(|process| process.service == service).filter_map(Process::address);
        services.next().with_context(|| format!("the bank has no service {service}"))
    }

    /// Shuts all processes down, and waits at most `timeout`.
    pub(super) async fn stop(&mut self, timeout: Duration) {
        join_all(self.processes.iter_mut().map(|process| process.stop(timeout))).await;
    }
}

/// Builds the Lua service `nectar`, with the state that is stored in the file `state`.
fn nectar(state: &Path, config: InstanceConfig) -> anyhow::Result<Box<dyn Machine>> {
    let script = dacapo_bank::lua::script(NECTAR).context("the bank has this script")?;
    let service = LuaService::load(&script, &LuaSettings::default())?;
    let at = StateAt::Sqlite(state.to_owned());
    let service = match at.open(NECTAR, config.name.as_str(), dacapo_service::Service::code(&service))? {
        Some(opened) => service.kept_in(opened.snapshot, opened.store),
        None => service,
    };
    Ok(Box::new(LuaMachine::new(service, config)))
}
