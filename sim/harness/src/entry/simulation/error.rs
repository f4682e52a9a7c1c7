//! Why a check did not pass.

use std::path::PathBuf;

use crate::{
    entry::simulation::failure::Failure,
    findings::{
        report::{difference, has_remedy},
        verify::Difference,
    },
    plans::plan::PlanError,
};

/// The simulation is incomplete or contradicts itself: nothing was run, or nothing more.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// There are no services.
    #[error("the simulation has no services; add at least one: `Simulation::of([service(MyService, 2)])`")]
    NoServices,
    /// Two services of one name.
    #[error("two services have the name `{0}`; rename one of them")]
    ServiceTwice(String),
    /// A service has no instances.
    #[error("the service `{0}` has no instances; it needs at least one")]
    NoInstances(String),
    /// A service calls an external service, and has not said how long that remembers an idempotency key.
    #[error("{0}")]
    NoKeyLifetime(String),
    /// There is no workload.
    #[error("the simulation has no workload; add the requests of customers: `.workload(|draw, shape| …)`")]
    NoWorkload,
    /// The workload of a seed is empty.
    #[error("the workload of seed {0} has no operations; return at least one, or set `.operations(n)`")]
    NoOperations(u64),
    /// A workload has too many operations.
    #[error("the workload of seed {seed} has {operations} operations; return fewer than 1000000")]
    TooManyOperations {
        /// The seed.
        seed: u64,
        /// How many.
        operations: usize,
    },
    /// An operation names an unknown service.
    #[error("operation {operation} asks the service `{service}`, which does not exist; the services are: {known}")]
    NoSuchService {
        /// Which operation.
        operation: u64,
        /// The service that it names.
        service: String,
        /// The services that exist.
        known: String,
    },
    /// An operation names an unknown customer.
    #[error(
        "operation {operation} has the customer {customer}, but there are only {customers}, numbered from 0; use \
         `shape.customer(draw)`, or set `.customers(n)`"
    )]
    NoSuchCustomer {
        /// Which operation.
        operation: u64,
        /// The customer that it names.
        customer: u32,
        /// How many there are.
        customers: u32,
    },
    /// A number of customers that no run has.
    #[error("there cannot be {0} customers; use 1 to 100")]
    Customers(u32),
    /// A run without time.
    #[error("the simulation lasts only {0:?}; use at least a second")]
    NoTime(std::time::Duration),
    /// Two properties or situations have the same name. The names of the bus's properties count too.
    #[error("two properties or situations have the name `{0}`; rename one of them")]
    PromiseTwice(String),
    /// A mark that the simulator does not know.
    #[error("there is no coverage mark `{name}`; the marks are: {known}")]
    NoSuchMark {
        /// What was asked for.
        name: String,
        /// The marks that exist.
        known: String,
    },
    /// Nothing would be run.
    #[error("there are no seeds to run; use for example `seeds(100)`")]
    NoSeeds,
    /// An environment variable has an invalid value.
    #[error("the environment variable {name}: {reason}")]
    Environment {
        /// Its name.
        name: &'static str,
        /// Why it is invalid, and what would be valid.
        reason: String,
    },
    /// A file or folder that cannot be read.
    #[error("cannot read {path}: {error}; relative paths start at the package's directory")]
    File {
        /// Which.
        path: PathBuf,
        /// Why.
        error: std::io::Error,
    },
    /// A plan that cannot be carried out.
    #[error("cannot run {whose}: {error}")]
    Plan {
        /// The seed or the file.
        whose: String,
        /// Why, and what to do.
        error: PlanError,
    },
}

/// Why a check did not pass. Its `Display` is the whole story, for a person.
#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// The simulation is incomplete or contradicts itself.
    #[error(transparent)]
    Setup(#[from] SetupError),
    /// A property was violated.
    #[error("{0}")]
    Broken(Box<Failure>),
    /// One plan ran in two ways: something in a service depends on more than its inputs.
    #[error("{}", difference::of_check(.0))]
    NotDeterministic(Box<Difference>),
    /// No property was violated, but something that should have been tested never occurred, or a run met a limit of the
    /// simulator.
    #[error("inconclusive after {seeds} seeds: {}", with_advice(.missed))]
    Inconclusive {
        /// What did not happen, in sentences.
        missed: Vec<String>,
        /// How many seeds were run.
        seeds: usize,
    },
}

/// If there are more reasons than this, each gets its own line.
const IN_ONE_LINE_MAX: usize = 3;

fn with_advice(missed: &[String]) -> String {
    let advice = "; run more seeds, or change the workload so that it happens more often";
    missed.join(if missed.len() > IN_ONE_LINE_MAX { ",\n  " } else { ", " })
        + if missed.iter().all(|reason| has_remedy(reason)) { "" } else { advice }
}

impl CheckError {
    /// The violated property, if that is what happened.
    pub fn broken(&self) -> Option<&Failure> {
        match self {
            Self::Broken(failure) => Some(failure),
            _ => None,
        }
    }
}
