//! The parts of `Simulation` that concern services which run container images.

use std::path::Path;

use super::Simulation;
use crate::{compose::pins_in, images};

impl Simulation {
    /// Reads its compose files again if its test is one of their services.
    #[track_caller]
    pub(super) fn with_service_of_test(mut self) -> Self {
        let Some(origin) = self.origin.as_ref().filter(|_| self.test.service() != Ok(None)) else { return self };
        let compose = match origin.with_test(self.test.command()) {
            Ok(compose) => compose,
            Err(error) => panic!("{error}"),
        };
        self.programs.retain(|program| program.spec.is_bus);
        self.programs.splice(..0, compose.programs().iter().cloned());
        self.test = self.test.with_lists_of(compose.test());
        self.substitutes = compose.substitutes().to_vec();
        self
    }

    /// Prints a note for each image that differs from the one with which a saved plan was found.
    #[expect(clippy::print_stderr, reason = "whoever reads the test's output has to know")]
    pub(super) fn warn_of_other_images(&self, plan: &Path) {
        let now = images::pins(&self.programs);
        for (service, then) in pins_in(plan).unwrap_or_default() {
            if let Some(other) = now.get(&service).map_or(Some("an installed program"), |now| then.difference(now)) {
                eprintln!(
                    "note: {service} has {other}, and not the plan's image; `Compose::read_pinned` gives it that"
                );
            }
        }
    }
}
