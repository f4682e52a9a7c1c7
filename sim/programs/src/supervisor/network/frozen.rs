//! Moves network traffic while a run is held and a person's command runs in one of its hosts. Other hosts stay frozen.

use std::collections::{BTreeMap, BTreeSet};

use super::{Event, Host, Network, World};

impl Network {
    /// Like [`process_due_events`](Self::process_due_events), but what frozen hosts have sent stays in flight.
    /// A host that one of `awake` calls becomes awake too.
    pub(in super::super) fn process_events_from(&mut self, awake: &mut BTreeSet<Host>, world: &World<'_>) {
        let datagrams = self.agenda.values().filter_map(|event| match event {
            Event::Datagram(datagram) => Some([datagram.from.0, datagram.to]),
            _ => None,
        });
        for [caller, called] in self.connections.values().map(|it| it.hosts).chain(datagrams) {
            if awake.contains(&caller) && called < world.hosts.len() {
                awake.insert(called);
            }
        }
        let agenda = std::mem::take(&mut self.agenda).into_iter();
        let (mut frozen, moving): (BTreeMap<_, _>, _) =
            agenda.partition(|(_, event)| self.sender(event).is_some_and(|host| !awake.contains(&host)));
        self.agenda = moving;
        self.process_due_events(world);
        self.agenda.append(&mut frozen);
    }

    /// The time of the next event that is not overdue.
    pub(in super::super) fn due_after_ns(&self, now_ns: u64) -> Option<u64> {
        self.agenda.range((now_ns, 0)..).next().map(|((due_ns, _), _)| *due_ns)
    }

    fn sender(&self, event: &Event) -> Option<Host> {
        let at = |connection: &u64, end: usize| self.connections.get(connection).map(|it| it.hosts[end]);
        match event {
            Event::Call(call) => Some(call.socket.0),
            Event::Datagram(datagram) => Some(datagram.from.0),
            Event::Arrival { connection, side } => at(connection, *side),
            Event::Reset { connection, end } => at(connection, 1 - end),
            Event::Answer { .. } | Event::Probe { .. } => None,
        }
    }
}
