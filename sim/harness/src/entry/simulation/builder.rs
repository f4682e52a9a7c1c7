//! The methods that both builders named `Simulation` have: that of services, and that of programs.

/// Defines those methods for a type with a field `definition` and a method `try_check`. The types that they name must be in scope.
#[macro_export]
macro_rules! simulation_methods {
    () => {
        /// The name in the files of saved plans. A plan runs only in a simulation of the same name.
        pub fn named(mut self, name: &'static str) -> Self {
            self.definition.name = name;
            self
        }

        /// Requests at exact times or with headers; otherwise prefer [`actions`](Self::actions). [`Shape`] has helpers. The
        /// closure must get its random numbers from `draw`. Operations without an id are numbered from 1 in their order.
        pub fn workload(
            mut self,
            workload: impl Fn(&mut dyn Draw, Shape) -> Vec<Operation> + Send + Sync + 'static,
        ) -> Self {
            self.definition.set_workload(Arc::new(workload));
            self
        }

        /// A workload that is drawn from a list of actions, in the place of [`workload`](Self::workload).
        pub fn actions(mut self, actions: Actions) -> Self {
            self.definition.set_actions(actions);
            self
        }

        /// Requests that are sent when the faults are over and everything is done. Properties see the answers, with
        /// `at_the_end` set. The closure gets the operations of the plan; a request that comes
        /// [`after`](Operation::after) one of them can use its answer.
        pub fn inspect(mut self, inspect: impl Fn(&[Operation]) -> Vec<Operation> + Send + Sync + 'static) -> Self {
            self.definition.inspections = Some(Arc::new(inspect));
            self
        }

        /// A [workflow or invariant](dacapo_service::invariants), or several. A run goes on after one is violated. It needs a bus.
        pub fn declare(mut self, declared: impl Into<Declarations>) -> Self {
            self.definition.demands.declarations = self.definition.demands.declarations.and(declared);
            self
        }

        /// A property that must hold at every step: a `promise`, or a function that creates a `Property`.
        pub fn always(mut self, promise: impl Into<Always>) -> Self {
            self.definition.demands.always(promise);
            self
        }

        /// A property that must hold at the end: a `promise`, or a `Checker` of programs.
        pub fn eventually(mut self, promise: impl Into<Eventually>) -> Self {
            self.definition.demands.eventually(promise);
            self
        }

        /// A situation that must happen with at least one seed; otherwise the check is inconclusive, and fails.
        pub fn sometimes(mut self, situation: Sometimes) -> Self {
            self.definition.demands.sometimes(situation);
            self
        }

        /// A finding that fails no check. Seeds that it cuts short are counted apart, and have not passed.
        ///
        /// # Panics
        /// If it has no reason, no word of a message, or an unknown kind of fault.
        #[track_caller]
        pub fn accept(mut self, finding: Acceptance) -> Self {
            self.definition.demands.accept(finding);
            self
        }

        /// Makes a check inconclusive if it has a gap, as `dacapo sim --strict` does: a handler is never called, no two
        /// requests overlap, no fault meets any work, or a program is not ready in time. By default it passes, with a warning.
        pub fn strict(mut self) -> Self {
            self.definition.demands.is_strict = true;
            self
        }

        /// Faults at times that the test chooses, besides those that are drawn: `at(…).crash("seats-0")`. For one certain
        /// schedule, combine them with [`Faults::calm`].
        pub fn planned(mut self, faults: impl IntoIterator<Item = Planned>) -> Self {
            self.definition.planned.extend(faults);
            self
        }

        /// The number of customers. The default is 4, and more for many requests of actions.
        pub fn customers(mut self, customers: u32) -> Self {
            (self.definition.profile.customers, self.definition.profile.adds_customers) = (customers, false);
            self
        }

        /// How long to shrink a failing plan, by the system's clock; the default grows with the time of a run. Zero turns
        /// shrinking off.
        pub fn shrink_within(mut self, budget: Duration) -> Self {
            self.definition.shrink_within = budget;
            self
        }

        /// Runs every seed twice, and compares the runs. The default is to do this with the first seed only.
        pub fn twice(mut self) -> Self {
            self.definition.twice = true;
            self
        }

        /// Runs the plans in this directory (`*.json`) first: saved plans of fixed bugs. A relative path starts at the
        /// package's directory.
        pub fn regressions(mut self, folder: impl Into<PathBuf>) -> Self {
            self.definition.regressions = Some(folder.into());
            self
        }

        /// The directory in which the plans of failures are saved; the default is `dacapo` in cargo's target directory.
        pub fn save_plans_in(mut self, folder: impl Into<PathBuf>) -> Self {
            self.definition.plans = Some(folder.into());
            self
        }

        /// Runs the simulation.
        ///
        /// # Panics
        /// If a property is violated, a situation never happened, or the simulation is incomplete. The message is a report
        /// for people.
        #[track_caller]
        pub fn check(&self, which: Which) -> Checked {
            match self.try_check(which) {
                Ok(checked) => checked,
                Err(error) => panic!("\n{error}\n"),
            }
        }
    };
}
