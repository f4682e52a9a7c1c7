//! Performs the runs that are not trials: the recording, replays and baselines. Trials share baselines, so those are cached.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    sync::{Arc, Mutex, OnceLock, PoisonError},
    time::Duration,
};

use dacapo_core::{ServiceName, digest::digest_of};
use dacapo_harness::{
    Fault, Plan,
    findings::finding::Place,
    plans::{
        plan::{Circumstance, Trial},
        secrets::{masked, without},
    },
};

use super::{
    Test,
    compare::Rules,
    judge::TrialNoise,
    learn::stores::Stores,
    progress::Progress,
    record::{
        Exchange, Remarks,
        recording::{self, Recording},
        serial,
    },
};
use crate::{
    engine::{Branches, Engine, masking::given_secrets},
    error::ForkServerError,
    prepared::warn_of_uncompiled,
    program::Program,
    run_request::Line,
    scenario::ProgramScenario,
    script::{Move, Part, REST_US, Script, ScriptRun, SendMode, baseline, request::secrets_in, trunk, with_loads},
    system::{HostSpec, SystemSpec},
};

/// When the cached runs take more bytes than this, the cache is cleared.
const CACHE_BYTES_MAX: usize = 128 << 20;

/// A replay uses another seed, so that it shows whether all generated values are found again.
pub(super) const RECORDING_SEED: u64 = 7;

type CachedRun = Arc<OnceLock<Result<Arc<ScriptRun>, String>>>;

/// Runs recordings and baselines on an engine of its own, without reporting them.
#[doc(hidden)]
pub struct Runs {
    pub(super) engine: Engine<ProgramScenario>,
    pub(super) hosts: Vec<HostSpec>,
    pub(super) test: Test,
    pub(super) trial_noise: TrialNoise,
    pub(super) progress: Progress,
    /// Completes the access sets of all runs, once it has been learned.
    stores: Mutex<Option<Arc<Stores>>>,
    /// The installed services that have compiled many Python modules in the recording.
    uncompiled: Mutex<BTreeSet<ServiceName>>,
    /// The cached runs, by the digest of plan and script, and their total size in bytes.
    cache: Mutex<(BTreeMap<u64, CachedRun>, usize)>,
}

impl Runs {
    /// Creates the runs for these programs. `recovery` is how long they may take to restart.
    pub fn of(programs: &[Program], recovery: Duration, test: Test) -> Result<Arc<Self>, ForkServerError> {
        Self::start(SystemSpec::of(programs, Duration::ZERO, recovery), test, Arc::default())
    }

    pub(crate) fn start(system: SystemSpec, test: Test, branches: Arc<Branches>) -> Result<Arc<Self>, ForkServerError> {
        let hosts = system.hosts.clone();
        let mut engine = Engine::start(ProgramScenario::of("calm runs", &[], &[], None), system)?;
        engine.branches = branches;
        let (trial_noise, progress, uncompiled, cache) = Default::default();
        Ok(Arc::new(Self { engine, hosts, test, trial_noise, progress, stores: Mutex::default(), uncompiled, cache }))
    }

    /// Has every branch compared with its cold run. A wrong baseline could hide a finding, as a wrong trial could.
    pub fn verify_branches(&self) {
        self.branches().verify_all();
    }

    pub(crate) fn branches(&self) -> &Arc<Branches> {
        &self.engine.branches
    }

    pub(super) fn set_stores(&self, stores: Option<Stores>) {
        *self.stores.lock().unwrap_or_else(PoisonError::into_inner) = stores.map(Arc::new);
    }

    /// Runs the test, and returns its exchanges and notes. It is run again if it refuses the flags that make it serial, or if it
    /// needs the disk of a service.
    pub(super) fn record(&self, blank: &Plan) -> Result<(Vec<Exchange>, Remarks), String> {
        let plan = Plan { seed: RECORDING_SEED, ..blank.clone() };
        let mut host = recording::host(&self.test, &self.hosts);
        serial::configure(&mut host.program);
        let (mut recording, mut failure) = self.record_on(host.clone(), &plan)?;
        if recording.refuses_serial_flags {
            host = recording::host(&self.test, &self.hosts);
            (recording, failure) = self.record_on(host.clone(), &plan)?;
        }
        if let Some(disk) = recording.service_disk.take() {
            (recording, failure) = self.record_on(disk.move_test(host, &self.hosts), &plan)?;
        }
        let may_fail = self.test.service().is_ok_and(|named| named.is_some_and(|it| it.may_fail));
        let result = match failure.filter(|_| !may_fail) {
            Some(how) => Err(format!("the test fails without any fault: {how}{}", recording.advice(&self.hosts))),
            None => recording.finish(&self.test),
        };
        // Both errors quote what the test has printed.
        result.map_err(|why| masked(&why, &given_secrets(&self.hosts, blank)))
    }

    /// Runs the test once. Also returns how it has failed, if it has.
    fn record_on(&self, host: HostSpec, plan: &Plan) -> Result<(Recording, Option<String>), String> {
        let (mut recording, hosts) = (Recording::default(), [&self.hosts, std::slice::from_ref(&host)].concat());
        let failure = self.engine.record(plan.clone(), host, &mut |line| match line {
            Line::Uncompiled(program, path) => {
                self.handle_uncompiled(&program, &path);
                Ok(())
            }
            line => recording.take(line, &hosts, &self.progress),
        });
        let failure = failure.map_err(|why| masked(&recording.with_logs(why), &given_secrets(&self.hosts, plan)))?;
        Ok((recording, failure))
    }

    /// Handles a program that has compiled many modules. The test itself is ignored, since it runs only once.
    fn handle_uncompiled(&self, program: &str, path: &str) {
        let Some(host) = self.hosts.iter().find(|host| host.service.as_str() == program) else { return };
        if host.root.is_some() {
            return warn_of_uncompiled(program, path);
        }
        self.uncompiled.lock().unwrap_or_else(PoisonError::into_inner).insert(host.service.clone());
    }

    /// Makes the runs of this plan precompile the services that had to compile modules in the recording.
    pub(super) fn precompile(&self, blank: &mut Plan) {
        blank.details.precompiled.clone_from(&self.uncompiled.lock().unwrap_or_else(PoisonError::into_inner));
    }

    pub(super) fn play(&self, plan: &Plan, script: Script) -> Result<ScriptRun, String> {
        let plan = plan.clone();
        let mut script = with_loads(script, plan.trial().unwrap_or(&Trial::default()));
        self.expect_confirmation(&plan, &mut script);
        let stores = self.stores.lock().unwrap_or_else(PoisonError::into_inner).clone().filter(|_| script.is_traced());
        let mut run = self.progress.measure(|| self.engine.play(plan.clone(), script)).map_err(|why| {
            // The error quotes what a program has printed, and pages show it.
            let sent = plan.trial().map_or_default(|trial| secrets_in(&trial.requests));
            without(&masked(&why, &sent), &given_secrets(&self.hosts, &plan))
        })?;
        if let Some((stores, trial)) = stores.zip(plan.trial()) {
            stores.complete(&mut run, trial);
        }
        Ok(run)
    }

    /// Replays requests for learning, if possible from the snapshot that the trials use too.
    pub(super) fn replay(
        &self,
        blank: &Plan,
        whole: &Trial,
        mut script: Script,
        faults: Vec<Fault>,
    ) -> Result<ScriptRun, String> {
        let mut whole = whole.clone();
        trunk::share_start(&mut script, &mut whole);
        self.play(&Plan { faults, ..baseline(blank, &whole) }, script)
    }

    /// All that has to be masked in a text about these requests.
    pub(super) fn secrets(&self, blank: &Plan, whole: &Trial) -> BTreeSet<String> {
        &secrets_in(&whole.requests) | &given_secrets(&self.hosts, &baseline(blank, whole))
    }

    /// Plays a script, or returns the cached run.
    pub(super) fn play_once(&self, plan: &Plan, script: Script) -> Result<Arc<ScriptRun>, String> {
        let lock = || self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let text = plan.to_json();
        let key = digest_of(0, &(&text, &script, self.branches().are_trusted()));
        let cached = Arc::clone(lock().0.entry(key).or_default());
        let play = || {
            let run = self.play(plan, script)?;
            let mut cache = lock();
            let (_, bytes) = &mut *cache;
            // A receipt holds the plan, with all its fixtures. The numbers are rough overheads of each item.
            *bytes += run.receipt.as_ref().map_or(0, |_| text.len());
            *bytes += run.responses.iter().map(|response| response.answer.body.len() + 1_024).sum::<usize>();
            *bytes += run.accesses.iter().map(|access| 64 * access.reads.len() + 1_024).sum::<usize>();
            *bytes += run.calls.iter().map(|call| call.body.len() + call.response.len()).sum::<usize>();
            for table in run.readings.iter().flat_map(|reading| &reading.tables) {
                let values = table.added.iter().chain(&table.removed).flatten();
                *bytes += values.map(|value| value.as_str().map_or(0, str::len) + 64).sum::<usize>();
            }
            if *bytes > CACHE_BYTES_MAX {
                *cache = Default::default();
            }
            Ok(Arc::new(run))
        };
        cached.get_or_init(play).clone()
    }

    /// The baseline in which the tried requests come in the order of the trial.
    pub(crate) fn play_in_turn(&self, plan: &Plan, trial: &Trial) -> Result<Arc<ScriptRun>, String> {
        let mode = if trial.tried.len() == 2 { SendMode::InTurn(&[0, 1]) } else { SendMode::InTurn(&[0]) };
        self.play_once(&baseline(plan, trial), Script::of(trial, mode, REST_US))
    }

    /// The places at which the trial of a plan can find a violation.
    pub fn visible(&self, plan: &Plan) -> BTreeSet<Place> {
        let Some(trial) = plan.trial() else { return BTreeSet::new() };
        let rules = Rules::of(trial, &self.test.ignored);
        let mut runs = vec![self.play_in_turn(plan, trial)];
        if trial.tried.len() == 1 {
            // What a request deletes shows only in a run in which the request is lost.
            runs.push(self.play_once(&baseline(plan, trial), Script::of(trial, SendMode::Lost, REST_US)));
        }
        // They are masked as those of a finding are, since a bug of an earlier release has only the masked names.
        let (given, mut visible) = (given_secrets(&self.engine.system.hosts, plan), BTreeSet::new());
        for mut location in runs.iter().flatten().flat_map(|run| rules.visible(trial, run)) {
            location.mask_data(&|name| masked(name, &trial.secrets));
            location.mask(&|name| without(name, &given));
            visible.insert(location.into());
        }
        visible
    }

    /// Tells the script of a plan that tries one request which response confirms that request: the one that its baseline gets.
    /// The judge reports it if that run fails. A burst expects none.
    pub(crate) fn expect_confirmation(&self, plan: &Plan, script: &mut Script) {
        if let Some(trial) = plan.trial().filter(|trial| trial.tried.len() == 1)
            && trial.circumstance() != Some(&Circumstance::Burst)
            && let Ok(baseline) = self.play_in_turn(plan, trial)
            && let Some(response) = baseline.of(Part::Tried(0)).next()
        {
            script.0.insert(0, Move::Expect(response.answer.clone()));
        }
    }
}

impl fmt::Debug for Runs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Runs").field("test", &self.test).finish_non_exhaustive()
    }
}
