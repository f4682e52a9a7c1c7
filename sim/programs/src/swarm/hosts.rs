//! Lists the hosts that faults may target, and works out who calls whom, as far as their settings show it.

use dacapo_core::{NodeName, ServiceName};
use dacapo_harness::{
    Plan,
    basics::cast::{self, Cast},
};
use dacapo_properties::Scenario;

use super::peers;
use crate::system::{CodeSpec, HostSpec};

pub(super) fn cast_of(scenario: &dyn Scenario, is_in: impl Fn(&ServiceName) -> bool) -> Cast {
    Cast { services: scenario.cast().into_iter().filter(|(name, _)| is_in(name)).collect(), customers: 0 }
}

/// A host, and a server that it calls.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Link {
    pub(super) caller: NodeName,
    pub(super) server: NodeName,
}

/// The hosts that faults may target.
#[derive(Debug)]
pub(super) struct FaultTargets {
    pub(super) programs: Cast,
    pub(super) has_bus: bool,
    pub(super) clients: Vec<NodeName>,
    /// The hosts that send requests to the servers: customers and clients.
    pub(super) callers: Vec<NodeName>,
    /// The links between servers that are likely to carry traffic.
    pub(super) inner_links: Vec<Link>,
    /// The links from `callers` to servers that are likely to carry traffic.
    pub(super) outer_links: Vec<Link>,
    /// The members of each group of peers.
    pub(super) clusters: Vec<Vec<NodeName>>,
}

impl FaultTargets {
    pub(super) fn of(plan: &Plan, scenario: &dyn Scenario, hosts: &[HostSpec]) -> Self {
        let (clients, spared) = (scenario.clients(), scenario.spared());
        let programs = cast_of(scenario, |name| !clients.contains(name) && !spared.contains(name));
        let clients = cast_of(scenario, |name| clients.contains(name) && !spared.contains(name)).instances();
        let customers = (0..plan.settings.customers).map(cast::customer);
        let customers = customers.filter(|_| clients.is_empty() || !plan.operations.is_empty());
        let has_bus = scenario.has_programs_on_bus();
        let callers = customers.chain(clients.clone()).collect();
        let clusters = peers::clusters(hosts);
        let mut all =
            Self { programs, has_bus, callers, clients, clusters, inner_links: Vec::new(), outer_links: Vec::new() };
        let servers = all.servers();
        // The links from these callers to all servers, for which `calls(caller, server)` holds.
        let links_from = |callers: &[NodeName], calls: &dyn Fn(&HostSpec, &HostSpec) -> bool| {
            let among = |names: &[NodeName]| hosts.iter().filter(|it| names.contains(&it.name)).collect::<Vec<_>>();
            let (callers, servers) = (among(callers), among(&servers));
            let pairs = callers.iter().flat_map(|caller| servers.iter().map(move |server| (caller, server)));
            let pairs = pairs.filter(|(caller, server)| caller.name != server.name && calls(caller, server));
            pairs.map(|(caller, server)| Link { caller: caller.name.clone(), server: server.name.clone() }).collect()
        };
        // Any program may call the bus and external services, since it has their names in its code.
        let is_for_all = |server: &HostSpec| server.is_bus || !server.network.public_names.is_empty();
        all.inner_links = links_from(&servers, &|caller, server| is_for_all(server) || names(caller, server));
        // If the settings show no link, any service may call any other.
        if all.inner_links.is_empty() {
            all.inner_links = links_from(&servers, &|caller, server| caller.service != server.service);
        }
        // A client that names nobody is taken to call those that no other server calls.
        let others =
            |server: &ServiceName| hosts.iter().filter(|it| !it.is_client && it.service != *server).collect::<Vec<_>>();
        let is_front = |server: &HostSpec| !others(&server.service).iter().any(|other| names(other, server));
        let names_nobody = |client: &HostSpec| !hosts.iter().any(|it| !it.is_client && names(client, it));
        all.outer_links = links_from(&all.clients, &|client, server| {
            names(client, server) || (is_front(server) && names_nobody(client))
        });
        for operation in &plan.operations {
            for server in hosts.iter().filter(|it| it.service == operation.service && servers.contains(&it.name)) {
                let link = Link { caller: cast::customer(operation.customer), server: server.name.clone() };
                all.outer_links.extend((!all.outer_links.contains(&link)).then_some(link));
            }
        }
        all
    }

    pub(super) fn servers(&self) -> Vec<NodeName> {
        self.programs.instances().into_iter().chain(self.has_bus.then(cast::bus)).collect()
    }
}

/// Whether a host depends on a server, or has one of its names in an argument or in the value of a variable.
pub(super) fn names(host: &HostSpec, server: &HostSpec) -> bool {
    let arguments = match &host.code {
        CodeSpec::Program(_, arguments) => arguments.as_slice(),
        CodeSpec::Command(words) => words.get(1..).unwrap_or_default(),
        CodeSpec::Function(_) => &[],
    };
    let known: Vec<&str> = server.network_names().chain([server.name.as_str()]).collect();
    let mut texts = arguments.iter().chain(host.variables.iter().map(|(_, value)| value));
    host.needs.iter().any(|(service, _)| *service == server.service)
        || texts.any(|text| host_names(text).any(|name| known.contains(&name)))
}

/// The words of a text that may be host names. Path components are left out, so that a plan does not depend on its folder.
pub(super) fn host_names(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-_./".contains(letter));
    words.filter_map(|word| word.strip_prefix("//").unwrap_or(word).split('/').next())
}
