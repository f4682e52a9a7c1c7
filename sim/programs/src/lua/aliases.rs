//! Translates service names. A workload uses the names from the compose file, even where plans use different ones.

use dacapo_core::{
    ServiceName,
    trace::{Record, What},
};
use dacapo_properties::{Operation, Property, Verdict};

use crate::program::Program;

/// For each service with two names: the one written in the compose file, and the one in plans.
#[derive(Debug, Clone)]
pub(super) struct ServiceAliases(Vec<(ServiceName, ServiceName)>);

impl ServiceAliases {
    pub(super) fn new(programs: &[Program]) -> Self {
        Self(programs.iter().filter_map(|it| Some((it.spec.written_name.clone()?, it.spec.service.clone()))).collect())
    }

    pub(super) fn written<'a>(&'a self, service: &'a ServiceName) -> &'a ServiceName {
        self.0.iter().find(|(_, in_plans)| in_plans == service).map_or(service, |(written, _)| written)
    }

    pub(super) fn for_plan(&self, mut operations: Vec<Operation>) -> Vec<Operation> {
        for operation in &mut operations {
            if let Some((_, in_plans)) = self.0.iter().find(|(written, _)| *written == operation.service) {
                operation.service = in_plans.clone();
            }
        }
        operations
    }

    pub(super) fn for_workload(&self, operations: &[Operation]) -> Vec<Operation> {
        operations.iter().map(|it| Operation { service: self.written(&it.service).clone(), ..it.clone() }).collect()
    }

    /// Wraps a property, so that it sees requests with the names from the compose file.
    pub(super) fn wrap(&self, property: Box<dyn Property>) -> Box<dyn Property> {
        if self.0.is_empty() { property } else { Box::new(WithWrittenNames { aliases: self.clone(), property }) }
    }
}

struct WithWrittenNames {
    aliases: ServiceAliases,
    property: Box<dyn Property>,
}

impl Property for WithWrittenNames {
    fn name(&self) -> &'static str {
        self.property.name()
    }

    fn sentence(&self) -> &'static str {
        self.property.sentence()
    }

    fn source(&self) -> &'static str {
        self.property.source()
    }

    fn observe(&mut self, record: &Record) -> Verdict {
        let mut record = record.clone();
        if let What::OperationSent { service, .. } = &mut record.what {
            *service = self.aliases.written(service).clone();
        }
        self.property.observe(&record)
    }

    fn finish(&mut self) -> Verdict {
        self.property.finish()
    }

    fn checks(&self) -> u64 {
        self.property.checks()
    }

    fn sometimes(&self) -> Vec<(&'static str, u64)> {
        self.property.sometimes()
    }
}
