//! Finds which server answered each operation of a history: the last one from which its client received a response for it, since
//! earlier ones may only have redirected it. The actions cannot show this, because a long run keeps only some of them.

use std::collections::BTreeMap;

use super::ties::Tie;

#[derive(Default)]
pub(super) struct Servers {
    /// The operations in flight, by client and process.
    open: BTreeMap<(usize, String), Open>,
    /// By the step at which an operation began: its server, and the server that this one has called, if any.
    pub(super) by_operation: BTreeMap<u64, Vec<usize>>,
}

struct Open {
    step: u64,
    /// For each host, the server that last responded to it for this operation.
    contacts: BTreeMap<usize, usize>,
    /// The server that last responded to the client at all, while the client had no other operation.
    last: Option<usize>,
}

impl Servers {
    pub(super) fn begin(&mut self, client: usize, process: &str, step: u64) {
        self.open.insert((client, process.to_owned()), Open { step, contacts: BTreeMap::new(), last: None });
    }

    /// A host gets a response to a call with this tie.
    pub(super) fn receive(&mut self, host: usize, server: usize, tie: Tie) {
        if host == server {
            return;
        }
        let has_one = self.open.keys().filter(|(client, _)| *client == host).count() == 1;
        for ((client, _), open) in &mut self.open {
            if tie.request == Some(open.step) && !tie.is_guess {
                open.contacts.insert(host, server);
            }
            if has_one && *client == host {
                open.last = Some(server);
            }
        }
    }

    pub(super) fn end(&mut self, client: usize, process: &str) {
        let Some(Open { step, contacts, last }) = self.open.remove(&(client, process.to_owned())) else { return };
        if let Some(server) = contacts.get(&client).copied().or(last) {
            self.by_operation.insert(step, [server].into_iter().chain(contacts.get(&server).copied()).collect());
        }
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.open.retain(|(client, _), _| *client != host);
    }
}
