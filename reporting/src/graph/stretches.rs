//! Finds the *stretches* of a graph: the parts in which a pattern of events repeats.
//!
//! A *spine* leads from each event to its effect with the most descendants. Two events of a spine are alike if they have
//! the same type, and the same types branch off. An event with a problem is like no other, so it is never folded.

use std::collections::BTreeMap;

use dacapo_core::digest::digest_of;
use dacapo_picture::repeats;

use super::Graph;
use crate::tree;

/// The middle repetitions of a stretch. Events are named by their indices.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Stretch {
    /// The event of the spine that follows them.
    pub(crate) next: usize,
}

impl Graph {
    /// Maps each event on the spine of a stretch to that stretch.
    pub(crate) fn stretches(&self) -> BTreeMap<usize, Stretch> {
        let order = tree::order(self);
        // For each event: the size and a digest of its whole subtree, and the effect on which its spine continues.
        let mut sizes = vec![0_usize; order.len()];
        let mut digests = vec![0_u64; order.len()];
        let mut spine_next: Vec<Option<usize>> = vec![None; order.len()];
        for &(index, _) in order.iter().rev() {
            let mut effects = self.effects(index);
            // An effect that has no size yet closes a cycle.
            effects.retain(|effect| sizes[*effect] > 0);
            sizes[index] = 1 + effects.iter().map(|effect| sizes[*effect]).sum::<usize>();
            digests[index] = effects.iter().map(|effect| digests[*effect]).fold(self.digest(index), u64::wrapping_add);
            spine_next[index] = effects.into_iter().max_by_key(|effect| sizes[*effect]);
        }
        let mut stretches = BTreeMap::new();
        for (top, _) in order {
            let (mut spine, mut shapes, mut at) = (Vec::new(), Vec::new(), top);
            // `take` makes sure that each spine is walked once, from its top.
            while let Some(next) = spine_next[at].take() {
                spine.push(at);
                // The digests are sums, so the difference is that of this event with what branches off it.
                shapes.push(digests[at].wrapping_sub(digests[next]));
                at = next;
            }
            for middle in repeats::middles(&shapes) {
                let stretch = Stretch { next: spine[middle.end] };
                stretches.extend(spine[middle].iter().map(|index| (*index, stretch)));
            }
        }
        stretches
    }

    /// Returns an event of a stretch and all its descendants within the stretch, in order of position.
    pub(crate) fn rest_of(&self, stretch: Stretch, from: usize) -> Vec<usize> {
        let (mut members, mut stack) = (Vec::new(), vec![from]);
        while let Some(index) = stack.pop() {
            if index != stretch.next {
                members.push(index);
                stack.extend(self.effects(index));
            }
        }
        members.sort_unstable();
        members
    }

    fn digest(&self, index: usize) -> u64 {
        let node = &self.nodes[index];
        digest_of(if self.is_wrong(node) { node.event.position.0 } else { 0 }, node.event.event_type.as_str())
    }
}
