//! What stands in for the simulation on systems that it does not support: everything can be written down, and nothing
//! can be started.

pub(crate) mod assertions {
    pub(crate) const ASSERTIONS: &str = "";
}

pub(crate) mod engine {
    use dacapo_harness::{Outcome, Plan, PlanError, RunOptions, Runner};
    use dacapo_properties::Scenario;

    use crate::{
        error::ForkServerError,
        run_request::Listener,
        script::{Receipt, Script, ScriptRun},
        system::{HostSpec, SystemSpec},
    };

    /// There is none.
    pub(crate) struct Engine<S> {
        pub(crate) scenario: S,
        pub(crate) system: SystemSpec,
        pub(crate) branches: std::sync::Arc<Branches>,
    }

    pub(crate) mod masking {
        pub(crate) fn given_secrets(_: &[super::HostSpec], _: &super::Plan) -> std::collections::BTreeSet<String> {
            unreachable!("there is no engine here, so nobody has its hosts")
        }
    }

    #[derive(Default)]
    pub(crate) struct Branches;

    #[expect(clippy::unused_self, reason = "as on Linux")]
    impl Branches {
        pub(crate) fn confirm<'a>(&self, _: &[u64], _: impl IntoIterator<Item = &'a Receipt>) {}

        pub(crate) fn verify_all(&self) {}

        pub(crate) fn expect_many_runs(&self) {}

        pub(crate) fn time_of_start(&self) -> Option<std::time::Duration> {
            None
        }

        pub(crate) fn are_trusted(&self) -> bool {
            true
        }

        pub(crate) fn are_in_doubt(&self) -> bool {
            false
        }

        pub(crate) fn clear(&self) {}

        pub(crate) fn summary(&self) -> Vec<(&'static str, String)> {
            Vec::new()
        }
    }

    impl<S: Scenario> Engine<S> {
        pub(crate) fn start(_: S, _: SystemSpec) -> Result<Self, ForkServerError> {
            Err(ForkServerError::Unsupported)
        }

        pub(crate) fn sharing<T>(self, _: T) -> Self {
            self
        }

        pub(crate) fn record(&self, _: Plan, _: HostSpec, _: Listener<'_>) -> Result<Option<String>, String> {
            unreachable!("there is no engine here, so nobody has one")
        }

        pub(crate) fn play(&self, _: Plan, _: Script) -> Result<ScriptRun, String> {
            unreachable!("there is no engine here, so nobody has one")
        }
    }

    impl<S: Scenario> Runner for Engine<S> {
        fn scenario(&self) -> &dyn Scenario {
            &self.scenario
        }

        fn run(&self, _: &Plan, _: &RunOptions) -> Result<Outcome, PlanError> {
            unreachable!("there is no engine here, so nobody has one")
        }
    }
}

pub(crate) mod entry {
    use std::process::Termination;

    use dacapo_properties::Operation;

    pub(crate) type AnyError = Box<dyn std::error::Error + Send + Sync>;

    pub(crate) fn of<M: Fn() -> T + Copy + Send + 'static, T: Termination>(_: M) -> usize {
        0
    }

    pub(crate) fn of_client<C, A>(_: C) -> usize
    where
        C: Fn(String, Operation) -> A + Copy + Send + 'static,
        A: Future<Output = Result<(u16, String), AnyError>> + 'static,
    {
        0
    }
}

pub(crate) mod file {
    use std::path::{Path, PathBuf};

    pub(crate) use crate::error::FileError;

    #[derive(Debug)]
    pub(crate) struct Start {
        pub(crate) path: PathBuf,
        pub(crate) arguments: Vec<String>,
    }

    pub(crate) fn start(file: &Path) -> Result<Start, FileError> {
        Ok(Start { path: file.to_owned(), arguments: Vec::new() })
    }
}

pub(crate) mod hold {
    use dacapo_harness::{Runner, entry::simulation::SetupError};

    /// No run can hold.
    #[doc(hidden)]
    pub struct Attended;

    pub(crate) fn of_test(_: &dyn Runner) -> Result<Option<Box<dyn Runner + '_>>, SetupError> {
        unreachable!("there is no engine here, so nobody has one")
    }
}

pub(crate) mod refusals {
    #[derive(Debug, Default)]
    pub(crate) struct Refusals;
}

impl crate::host_message::HostMessage {
    pub(crate) fn send(&self) {
        unreachable!("no host runs here, so none sends {self:?}")
    }
}

#[expect(clippy::unused_self, clippy::unnecessary_wraps, reason = "as on Linux")]
impl crate::root::Root {
    pub(crate) fn seal(
        &self,
        _: &std::collections::BTreeMap<std::path::PathBuf, usize>,
        _: impl Fn(&std::path::Path) -> Option<crate::root::Attributes>,
    ) -> std::io::Result<()> {
        Ok(())
    }

    pub(crate) fn is_sealed(&self) -> bool {
        false
    }
}

pub(crate) mod prepared {
    pub(crate) fn warn_of_uncompiled(_: &str, _: &str) {}
}
