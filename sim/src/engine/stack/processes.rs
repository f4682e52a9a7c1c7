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
    sockets::{BUS_PORT, SERVICE_PORT, SimConnector, SimListener},
    stage::{Incarnation, Stage},
    world,
};
use crate::engine::setup;

/// Runs a life of the bus. The reason, if it ended without being asked to.
pub(crate) async fn bus(stage: Arc<Stage>, life: Arc<Incarnation>, shutdown: Shutdown) -> Option<String> {
    let config = setup::server_config(&stage.plan);
    let listener = match SimListener::bind(&stage, &life, BUS_PORT) {
        Ok(listener) => listener,
        Err(error) => return Some(format!("the port is taken: {error}")),
    };
    let world = world::world(&stage, &life, None);
    let port: Arc<dyn StorePort> = if stage.plan.is_of_cluster() {
        Arc::new(cluster::member(&stage, &life, &world))
    } else {
        Arc::new(SimPort::new(&stage, &life))
    };
    server::serve(Parts { listener, port, world, config, shutdown }).await.err().map(|error| error.to_string())
}

/// Runs a life of an instance. The reason, if it ended without being asked to.
pub(crate) async fn instance(
    stage: Arc<Stage>,
    life: Arc<Incarnation>,
    service: &ServiceSpec,
    rebuild: bool,
    shutdown: watch::Receiver<bool>,
) -> Option<String> {
    let listener = match SimListener::bind(&stage, &life, SERVICE_PORT) {
        Ok(listener) => listener,
        Err(error) => return Some(format!("the port is taken: {error}")),
    };
    let handler_faults = setup::handler_faults(&stage.plan, &stage.chance, &service.name, &stage.healed);
    let identity = (&life.host, life.number);
    let config = setup::instance_config(&stage.plan, &stage.chance, identity, rebuild, handler_faults);
    let machine = stage.releases.make(service, config, stage.now().0);
    let buses = SimConnector::all(&stage, &life);
    let world = world::world(&stage, &life, Some(service.name.clone()));
    // It records its own end.
    let _ = driver::run_among(machine, buses, Some(listener), world, shutdown).await;
    None
}
