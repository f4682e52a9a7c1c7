//! Which server has answered each operation of a history. That is the last one that its client heard for it, since earlier
//! ones may only have redirected it. Actions cannot tell, because a long run keeps only some of them.

use std::collections::BTreeMap;

use super::ties::Tie;

#[derive(Default)]
pub(super) struct Servers {
    /// The operations that are under way, by client and process.
    open: BTreeMap<(usize, String), Open>,
    /// By the step at which an operation began: its server, and the one behind that if it has asked one.
    pub(super) of_operations: BTreeMap<u64, Vec<usize>>,
}

struct Open {
    step: u64,
    /// Whom each host has last heard for it.
    contacts: BTreeMap<usize, usize>,
    /// Whom its client has last heard at all, while it had no other operation.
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
            self.of_operations.insert(step, [server].into_iter().chain(contacts.get(&server).copied()).collect());
        }
    }

    pub(super) fn stop(&mut self, host: usize) {
        self.open.retain(|(client, _), _| *client != host);
    }
}
