//! Reads the names and addresses of services, and their `network_mode`. Otherwise all services are in one network.

use std::net::{IpAddr, Ipv4Addr};

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    names,
    service::Service,
};
use crate::{
    program::ProgramSpec,
    system::Condition,
    topology::{GATEWAY, Mode},
};

/// The longest name that a run can return to a program. Longer names are resolved, but cannot be returned.
const NAME_BYTES_MAX: usize = 55;

/// The number of names that a run can know, apart from those of a few customers.
const NAMES_MAX: usize = 248;
const EXTRA_HOSTS_MAX: usize = 24;
const PUBLIC_NAMES_MAX: usize = 24;

/// Reads the network settings of a service and of its `x-dacapo` (`ours`).
pub(super) fn read(
    fields: &mut Fields,
    ours: &mut Fields,
    spec: &mut ProgramSpec,
    project: &mut Project,
) -> Result<(), ComposeError> {
    let name = spec.service.to_string();
    let read = |field: &Field| names::alias(field.text()?, field);
    let hostname = |field: &Field| names::checked(field.text()?, NAME_BYTES_MAX, field).map(str::to_owned);
    // A variable without a value leaves an empty string, which counts as not given.
    let is_given = |field: &Field| field.text() != Ok("");
    spec.hostname = fields.take("hostname").filter(is_given).as_ref().map(hostname).transpose()?;
    let mut aliases: Vec<Field> = fields.take("container_name").filter(is_given).into_iter().collect();
    if aliases.is_empty() {
        spec.network.containers = (0..spec.instances).map(|n| names::of_container(project, &name, n)).collect();
    }
    for (_, network) in fields.map("networks")?.0 {
        let mut network = network.fields()?;
        aliases.extend(network.items("aliases")?);
        spec.network.addresses.extend(network.take("ipv4_address").filter(is_given).as_ref().map(address).transpose()?);
        let ignored = [
            "driver_opts",
            "gw_priority",
            "interface_name",
            "ipv6_address",
            "link_local_ips",
            "mac_address",
            "priority",
        ];
        network.ignore(&ignored, &name, &mut project.ignored);
        network.finish()?;
        project.ignored.entry("networks".to_owned()).or_default().insert(name.clone());
    }
    spec.network.public_names = ours.read("stands_in_for", public_names)?.unwrap_or_default();
    for alias in
        aliases.iter().filter(|it| is_given(it)).map(read).chain(spec.network.public_names.iter().cloned().map(Ok))
    {
        let alias = alias?;
        if alias != name && spec.hostname.as_ref() != Some(&alias) && !spec.aliases.contains(&alias) {
            spec.aliases.push(alias);
        }
    }
    for file in ours.items("ca_files")? {
        spec.network.ca_files.push(project.path(file.text()?));
    }
    // `links` are dependencies too, and are taken out when those are read. So this reads a copy.
    for link in Fields(fields.0.clone()).items("links")? {
        if let Some((service, alias)) = link.text()?.split_once(':').filter(|(service, alias)| service != alias) {
            spec.network.links.push((names::alias(alias, &link)?, names::of_service(service, &link)?));
        }
    }
    spec.extra_hosts = fields.read("extra_hosts", extra_hosts)?.unwrap_or_default();
    spec.network.mode = match fields.text("network_mode")?.as_deref().unwrap_or_default() {
        "host" => Mode::Host,
        "none" => Mode::None,
        // Any other word names a network.
        mode => mode
            .strip_prefix("service:")
            .or(mode.strip_prefix("container:"))
            .map_or(Mode::Own, |it| Mode::Of(it.trim().to_owned())),
    };
    Ok(())
}

/// Gives all services of a shared network the same mode, and makes them start after the owner of that network.
pub(super) fn join_shared(services: &mut [Service], all: &Fields, project: &Project) -> Result<(), ComposeError> {
    // For each service, the index of the one whose network it uses, if that one runs.
    let mut owners = Vec::new();
    for service in &*services {
        let Mode::Of(wanted) = &service.spec.network.mode else {
            owners.push(None);
            continue;
        };
        let wrong = |why: &str| service.field.error(format!("has the `network_mode` of `{wanted}`, which {why}"));
        let found = all.0.iter().map(|(name, _)| name.as_str()).find(|name| name == wanted);
        let found = found.or_else(|| names::service_of(wanted, all, project));
        let name = found.ok_or_else(|| wrong("is no service of this file; correct the name"))?;
        let owner = services.iter().position(|other| other.name.as_str() == name);
        if owner.is_some_and(|n| services[n].replicas > 1 || services[n].spec.network.mode == Mode::None) {
            return Err(wrong("has several networks or none; give it one replica and a network"));
        }
        owners.push(owner);
    }
    for (n, owner) in owners.iter().enumerate() {
        let Some(owner) = *owner else { continue };
        // A cycle is refused later, when the services are put in order.
        let first = std::iter::successors(Some(owner), |it| owners[*it]).take(owners.len()).last().unwrap_or(owner);
        if services[first].spec.network.mode == Mode::Own {
            services[first].spec.network.mode = Mode::Of(services[first].name.to_string());
        }
        services[n].spec.network.mode = services[first].spec.network.mode.clone();
        let need = (services[owner].name.clone(), Condition::Started);
        services[n].spec.needs.push(need);
    }
    check_addresses(services)
}

/// Returns a note if there are more names than a run can know.
pub(super) fn too_many_names(services: &[Service]) -> Option<String> {
    let specs = services.iter().map(|service| &service.spec);
    // Each instance counts its own name, and those of its service, aliases and host name. Extra hosts and links are known
    // only to the host that has them, so only the largest number counts.
    let common: usize =
        specs.clone().map(|it| it.instances * (2 + it.aliases.len() + usize::from(it.hostname.is_some()))).sum();
    let containers: usize = specs.clone().map(|it| it.network.containers.len()).sum();
    let all = common + containers + specs.map(|it| it.extra_hosts.len() + it.network.links.len()).max()?;
    (all > NAMES_MAX).then(|| {
        format!(
            "the hosts have {all} names, and those beyond {NAMES_MAX} may not be found; use fewer replicas or aliases"
        )
    })
}

fn check_addresses(services: &[Service]) -> Result<(), ComposeError> {
    let mut taken = std::collections::BTreeSet::new();
    for Service { spec, field, replicas, .. } in services {
        if let Some(address) = spec.network.addresses.iter().find(|it| *replicas > 1 || !taken.insert(**it)) {
            return Err(field.error(format!("gives {address} to a second host; take its `ipv4_address` out")));
        }
    }
    Ok(())
}

fn address(field: &Field) -> Result<Ipv4Addr, ComposeError> {
    match field.text()?.parse::<Ipv4Addr>().map(|address| address.octets()) {
        Ok([10, 0, 1, _]) => {
            Err(field.error("is in 10.0.1.0/24, where the simulator has its own hosts; use another subnet"))
        }
        // Neither the loopback (127) nor multicast (from 224).
        Ok(octets @ [1..=126 | 128..=223, ..]) => Ok(octets.into()),
        _ => Err(field.error("must be the address of a host, such as 172.20.0.5")),
    }
}

fn public_names(field: &Field) -> Result<Vec<String>, ComposeError> {
    let name = |item: &Field| {
        let name = item.text()?.trim_end_matches('.').to_ascii_lowercase();
        let rest = name.strip_prefix("*.").unwrap_or(&name);
        let is_name = rest.starts_with(char::is_alphanumeric) && names::alias(rest, item).is_ok();
        if !is_name || name.len() > NAME_BYTES_MAX || name.parse::<IpAddr>().is_ok() {
            return Err(item.error(format!(
                "has {name:?}; write a name of up to {NAME_BYTES_MAX} letters without scheme and port, such as api.example.com \
                 or \"*.example.com\""
            )));
        }
        Ok(name)
    };
    let items = field.items()?;
    if items.len() > PUBLIC_NAMES_MAX {
        return Err(field.error(format!("has more than {PUBLIC_NAMES_MAX} names; join some, as in \"*.example.com\"")));
    }
    items.iter().map(name).collect()
}

/// Reads a list of `NAME=ADDRESS` or `NAME:ADDRESS`, or a map. Hosts speak IPv4, so other addresses are left out.
fn extra_hosts(field: &Field) -> Result<Vec<(String, Ipv4Addr)>, ComposeError> {
    let mut entries = Vec::new();
    // A list is treated as a map with one empty name.
    for (name, value) in field.fields().map_or_else(|_| vec![(String::new(), field.clone())], |map| map.0) {
        for item in if value.is_text() { vec![value] } else { value.items()? } {
            let wrong = || item.error("must be a name with its address, such as `api.example=10.1.2.3`");
            let text = item.text()?;
            let (name, address) =
                if name.is_empty() { text.split_once(['=', ':']).ok_or_else(wrong)? } else { (&*name, text) };
            let address = match address.trim_matches([' ', '[', ']']) {
                "host-gateway" => GATEWAY.into(),
                address => address.parse().map_err(|_| wrong())?,
            };
            if let IpAddr::V4(address) = address {
                // To a caller, 0.0.0.0 is its own host.
                let address = if address.is_unspecified() { Ipv4Addr::LOCALHOST } else { address };
                entries.push((names::alias(name, &item)?, address));
            }
        }
    }
    if entries.len() > EXTRA_HOSTS_MAX {
        return Err(field.error(format!("has more than {EXTRA_HOSTS_MAX} names; keep those that the test needs")));
    }
    Ok(entries)
}
