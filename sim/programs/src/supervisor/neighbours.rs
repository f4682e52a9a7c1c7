//! Wakes hosts that talk over a Unix socket or a named pipe on their common disk.
//!
//! Those bytes pass through the kernel, and not through the simulated network. So once two hosts of a machine are linked in this way,
//! each polls its descriptors again whenever another has used one of its own, or has died. Other machines get no extra turns.

use dacapo_preload::life::Life;

use super::{Run, US_NS};

impl Run<'_> {
    /// After the turn of host `n`, wakes its linked neighbours if it has used one of its descriptors.
    pub(super) fn notify_neighbours(&mut self, n: usize) {
        let Some((spec, life)) = self.specs.get(n).zip(self.life(n)) else { return };
        let has_used_descriptor = life.take_touch();
        if !has_used_descriptor {
            return;
        }
        let mut others = self.neighbours(n).filter_map(|other| self.life(other));
        let is_caller = life.has_called_neighbour();
        let is_linked = is_caller || (life.has_named_pipe() && others.any(Life::has_named_pipe));
        drop(others);
        if is_linked {
            self.linked_machines.insert(&spec.machine);
        }
        if is_caller {
            let neighbours: Vec<usize> = self.neighbours(n).collect();
            if let Some(probe) = &mut self.probe {
                probe.journal.follow_to_neighbours(n, &neighbours);
            }
        }
        self.wake_neighbours(n);
    }

    /// Gives a turn to the hosts that may have the other end of a descriptor of host `n`.
    pub(super) fn wake_neighbours(&mut self, n: usize) {
        if self.specs.get(n).is_none_or(|spec| !self.linked_machines.contains(spec.machine.as_str())) {
            return;
        }
        for other in self.neighbours(n).collect::<Vec<_>>() {
            let Some(life) = self.life(other) else { continue };
            life.poll_again();
            self.hosts[other].wakes_ns = self.hosts[other].wakes_ns.min(self.now_ns + US_NS);
        }
    }

    fn neighbours(&self, n: usize) -> impl Iterator<Item = usize> {
        let specs = self.specs;
        (0..specs.len()).filter(move |other| *other != n && specs[*other].machine == specs[n].machine)
    }
}
