//! Builds the couriers that run beside an instance.

use std::{collections::BTreeMap, sync::Arc};

use dacapo_core::{ServiceName, call::key_lifetime_missing};
use tokio::sync::Notify;

use crate::{
    instance::{InstanceConfig, Machine},
    outside::{Address, Courier, OutsideError, OverHttp, courier_name, pace::Pace},
};

/// A machine, and the notifier that wakes its driver.
pub(super) type MachineAndWaker = (Box<dyn Machine>, Arc<Notify>);

/// Builds one courier for each external service that the instance calls. Each must have an address.
pub(super) fn build(
    service: &ServiceName,
    instance: &dyn Machine,
    mut addresses: BTreeMap<String, Address>,
    config: &InstanceConfig,
) -> Result<Vec<MachineAndWaker>, OutsideError> {
    let outsides = instance.outsides();
    if let Some(name) = addresses.keys().find(|name| outsides.iter().all(|outside| outside.as_str() != *name)) {
        tracing::warn!("the outside {name} has an address, but {service} does not call it");
    }
    let courier = |outside: &ServiceName| {
        courier_name(service, outside)?;
        let missing = format!("it has no address; give one by `ServiceRunner::outside`, or by --outside {outside}=URL");
        let wake = Arc::new(Notify::new());
        let error = |why: String| OutsideError::new(outside.as_str(), why);
        let address = addresses.remove(outside.as_str()).ok_or(missing).map_err(error)?;
        let header_names = instance.header_names(outside);
        header_names.check().map_err(error)?;
        if instance.key_lifetime(outside).is_none() {
            tracing::warn!("{}", key_lifetime_missing(outside.as_str()));
        }
        let pace = Pace::new(address.rate, address.at_once).map_err(error)?;
        let credit = config.credit.max(address.at_once.unwrap_or(0));
        let holds_forbidden = address.holds_forbidden;
        let transport = OverHttp::new(address, wake.clone()).map_err(error)?;
        // A courier has no states to rebuild or to compare.
        let config = InstanceConfig { credit, rebuild_at_start: false, reconcile_every: None, ..config.clone() };
        let courier = Courier::new(service, outside, transport, config).with_pace(pace);
        let courier =
            courier.holding_unauthorized(instance.holds_unauthorized(outside)).holding_forbidden(holds_forbidden);
        let courier = courier.with_key_lifetime(instance.key_lifetime(outside)).with_header_names(header_names);
        let machine: Box<dyn Machine> = Box::new(courier);
        Ok((machine, wake))
    };
    outsides.iter().map(courier).collect()
}
