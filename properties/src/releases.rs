//! Which release each incarnation of an instance is, and which types it has declared.

use std::collections::BTreeMap;

use dacapo_core::{EventType, InstanceName, ServiceName, streams::Instead, wire::Hello};

/// Incarnations from here on belong to a previous release. A simulator draws incarnations below this.
const OLD_RELEASE_BASE: u64 = 1 << 53;

/// Marks an incarnation as one of a former release. Its states and views are compared only with those of that release.
pub fn of_former_release(incarnation: u64) -> u64 {
    OLD_RELEASE_BASE + incarnation % OLD_RELEASE_BASE
}

pub(crate) fn is_old_release(incarnation: u64) -> bool {
    incarnation / OLD_RELEASE_BASE == 1
}

/// What an incarnation has declared in its `hello`.
#[derive(Debug, Clone)]
struct Declaration {
    types: Vec<EventType>,
    moves: Vec<Instead>,
}

/// The types in each incarnation's `hello`.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeclaredTypes(BTreeMap<ServiceName, BTreeMap<InstanceName, BTreeMap<u64, Declaration>>>);

impl DeclaredTypes {
    pub(crate) fn record_hello(&mut self, hello: &Hello) {
        let incarnations = self.0.entry(hello.service.clone()).or_default().entry(hello.instance.clone()).or_default();
        incarnations.insert(hello.incarnation, Declaration { types: hello.types.clone(), moves: hello.moves.clone() });
    }

    pub(crate) fn declared_by(
        &self,
        service: &ServiceName,
        instance: &InstanceName,
        incarnation: u64,
    ) -> Option<&[EventType]> {
        Some(&self.0.get(service)?.get(instance)?.get(&incarnation)?.types)
    }

    /// Whether a release of the service takes this type instead of another.
    pub(crate) fn moves_to(&self, service: &ServiceName, event_type: &EventType) -> bool {
        let all = self.0.get(service).into_iter().flat_map(BTreeMap::values).flat_map(BTreeMap::values);
        all.flat_map(|declaration| &declaration.moves).any(|it| it.new == *event_type)
    }

    /// Whether a release of the service does not take this type.
    pub(crate) fn some_release_lacks(&self, service: &ServiceName, event_type: &EventType) -> bool {
        let mut all = self.0.get(service).into_iter().flat_map(BTreeMap::values).flat_map(BTreeMap::iter);
        // A hostile client declares no types, as incarnation 1.
        let is_hostile = |incarnation: u64, types: &[EventType]| incarnation == 1 && types.is_empty();
        all.any(|(incarnation, Declaration { types, .. })| {
            !types.contains(event_type) && !is_hostile(*incarnation, types)
        })
    }
}
