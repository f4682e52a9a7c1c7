//! The processes of hosts: the start-up functions of production, with simulated clock, network and store.

use std::sync::Arc;

use dacapo_backends::{
    port::StorePort,
    server::{self, Parts, Shutdown},
};
use dacapo_properties::ServiceSpec;
use dacapo_service::driver;
use tokio::sync::watch;

use super::{
    cluster,
    port::SimPort,
    run_state::{Incarnation, RunState},
    sockets::{BUS_PORT, SERVICE_PORT, SimConnector, SimListener},
    world,
};
use crate::engine::setup;

/// Runs an incarnation of the bus. Returns the reason if it has ended without being asked to.
pub(crate) async fn bus(run_state: Arc<RunState>, incarnation: Arc<Incarnation>, shutdown: Shutdown) -> Option<String> {
    let config = setup::server_config(&run_state.plan);
    let listener = match SimListener::bind(&run_state, &incarnation, BUS_PORT) {
        Ok(listener) => listener,
        Err(error) => return Some(format!("the port is taken: {error}")),
    };
    let world = world::world(&run_state, &incarnation, None);
    let port: Arc<dyn StorePort> = if run_state.plan.is_of_cluster() {
        Arc::new(cluster::member(&run_state, &incarnation, &world))
    } else {
        Arc::new(SimPort::new(&run_state, &incarnation))
    };
    server::serve(Parts { listener, port, world, config, shutdown }).await.err().map(|error| error.to_string())
}

/// Runs an incarnation of an instance. Returns the reason if it has ended without being asked to.
pub(crate) async fn instance(
    run_state: Arc<RunState>,
    incarnation: Arc<Incarnation>,
    service: &ServiceSpec,
    rebuild: bool,
    shutdown: watch::Receiver<bool>,
) -> Option<String> {
    let listener = match SimListener::bind(&run_state, &incarnation, SERVICE_PORT) {
        Ok(listener) => listener,
        Err(error) => return Some(format!("the port is taken: {error}")),
    };
    let handler_faults = setup::handler_faults(&run_state.plan, &run_state.chance, &service.name, &run_state.healed);
    let identity = (&incarnation.host, incarnation.number);
    let config = setup::instance_config(&run_state.plan, &run_state.chance, identity, rebuild, handler_faults);
    let machine = run_state.releases.make(service, config, run_state.now().0);
    let machine = crate::engine::holding::with_hold(run_state.faults().hold(), &service.name, machine);
    let buses = SimConnector::all(&run_state, &incarnation);
    let world = world::world(&run_state, &incarnation, Some(service.name.clone()));
    // The driver records its own end.
    let _ = driver::run_among(machine, buses, Some(listener), world, shutdown).await;
    None
}
