//! The routing table of a container: its own network, and a default route. Scripts read it to find the machine.

use crate::{addresses::is_loopback, files::made_up::put, interfaces::Interface, runtime};

/// The prefix length of each interface's network.
const PREFIX: u8 = 8;

#[derive(Clone, Copy)]
pub(crate) struct Route {
    pub(crate) destination: u32,
    pub(crate) prefix: u8,
    /// 0 if the destination is reached directly.
    pub(crate) gateway: u32,
    /// The host's own address on it; 0 if the route names none.
    pub(crate) source: u32,
    pub(crate) interface: i32,
}

/// Returns the table, with the most general route first. It is empty in a container without a network.
pub(crate) fn all() -> impl DoubleEndedIterator<Item = Route> {
    let ([_, eth0], gateway) = (Interface::all(), runtime::container().gateway);
    let default = Route { destination: 0, prefix: 0, gateway, source: 0, interface: eth0.index };
    let destination = eth0.address & mask(PREFIX);
    let direct = Route { destination, prefix: PREFIX, gateway: 0, source: eth0.address, ..default };
    [default, direct].into_iter().filter(move |_| gateway != 0)
}

/// Returns the route to one address.
pub(crate) fn to(destination: u32) -> Option<Route> {
    let [loopback, eth0] = Interface::all();
    let (interface, gateway) = if is_loopback(destination) {
        (loopback, 0)
    } else {
        (eth0, all().rfind(|route| destination & mask(route.prefix) == route.destination)?.gateway)
    };
    Some(Route { destination, prefix: 32, gateway, source: interface.address, interface: interface.index })
}

/// Writes `/proc/net/route`.
pub(crate) fn write(fd: i32) {
    const UP: u32 = 1;
    const BY_GATEWAY: u32 = 2;
    put!(fd, "Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask\t\tMTU\tWindow\tIRTT\n");
    for route in all() {
        let flags = if route.gateway == 0 { UP } else { UP | BY_GATEWAY };
        let [destination, gateway, mask] = [route.destination, route.gateway, mask(route.prefix)].map(u32::to_be);
        put!(fd, "eth0\t{destination:08X}\t{gateway:08X}\t{flags:04X}\t0\t0\t0\t{mask:08X}\t0\t0\t0\n");
    }
}

const fn mask(prefix: u8) -> u32 {
    !(u32::MAX >> prefix)
}
