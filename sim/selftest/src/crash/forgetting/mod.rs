//! Crash runs that forget persons. They use the real bus on the real store, with publishers, an instance and an administrator.
//!
//! Commits and reads are delayed, so that forgettings overtake them. Most incarnations end during the commit of a forgetting, or
//! during the *cleaning* that erases the values from the files. Some end during the cleaning at the next start.

mod promise;

use std::{collections::VecDeque, path::Path, sync::Arc};

use dacapo_backends::{SqliteReader, SqliteStore, sqlite::Options};
use dacapo_core::{
    EventId, EventType, InstanceName, Key, NewEvent, Now, Receipt, ServiceName, Source, Version,
    bus::{Admin, AdminAnswer, Bus, Config, ConnId, Input, Output},
    personal::{Change, KEY, Rule},
    planted::Planted,
    store::{Cleaning, Commit, Query, Reader as _, Store as _, StoreError},
    trace::FollowerState,
    wire::{Complete, Deliver, FromBus, Hello, Publish, Read, ReadWhat, Ready, ToBus},
};
use dacapo_disk::Cut;
use dacapo_engines::disk::{Disk, DiskCondition, FILE, Omissions, expected::Difference, follower::FollowerHost};
use dacapo_harness::{basics::draw::Stream, runs::engine::chance::Chance};
use dacapo_properties::scenario::Draw as _;
use serde_json::json;

use self::promise::{Promise, name};
use super::{CUTS, CrashOutcome, Medium, Verdict};

const PERSONS: u64 = 6;
const STEPS_PER_INCARNATION: u32 = 60;
const FOLLOWER_CRASHES_PERMILLE: u32 = 300;
const CLIENT: ConnId = ConnId(1);
const INSTANCE: ConnId = ConnId(2);

/// Executes a crash run that forgets. Any medium but [`Medium::Failing`] counts as an honest one.
pub fn forgetting_run(seed: u64, medium: Medium) -> CrashOutcome {
    run(seed, medium, None)
}

/// Executes such a run with a following backup, whose follower crashes too. Its files are searched as well.
pub fn followed_forgetting_run(seed: u64, medium: Medium) -> CrashOutcome {
    run(seed, medium, Some(FollowerHost::new(&Chance::new(seed, None), Planted::NONE)))
}

fn run(seed: u64, medium: Medium, follower: Option<FollowerHost>) -> CrashOutcome {
    let mut draw = Stream::new(seed, "forgetting run");
    let checkpoint_pages = *draw.pick(&[8, 64, 4_096]);
    let writer_cache_kib = *draw.pick(&[65_536, 32]);
    let mut run = Run {
        disk: Disk::with_store(&Chance::new(seed, None), Omissions::default()),
        draw,
        options: Options { checkpoint_pages, writer_cache_kib, check_kib_max: 0, ids_kib: 1, ..Options::default() },
        lasting_faults: DiskCondition::default(),
        promise: Promise::default(),
        published: Vec::new(),
        doubtful: None,
        follower,
        outcome: CrashOutcome::new(seed),
    };
    let verdict = match run.execute(medium) {
        Ok(()) => Verdict::Kept,
        Err(Difference::Wrong(how) | Difference::Shorter(how)) => Verdict::Broken(how),
        Err(Difference::Refused(error)) => Verdict::Broken(error.to_string()),
    };
    run.outcome.add_to_fingerprint(&run.promise.head().hash);
    CrashOutcome { verdict, ..run.outcome }
}

struct Run {
    disk: Disk,
    draw: Stream,
    options: Options,
    /// The disk's faults that last for this whole incarnation.
    lasting_faults: DiskCondition,
    promise: Promise,
    published: Vec<NewEvent>,
    /// A commit that has failed or was interrupted, so that it may or may not be in the store.
    doubtful: Option<Arc<Commit>>,
    follower: Option<FollowerHost>,
    outcome: CrashOutcome,
}

/// A bus, with its commit, store results and deliveries that are still in flight.
struct RunningBus<'a> {
    store: &'a mut SqliteStore,
    bus: Bus,
    commit: Option<Arc<Commit>>,
    answers: VecDeque<Input>,
    deliveries: VecDeque<Deliver>,
}

impl RunningBus<'_> {
    fn send(&mut self, conn: ConnId, frame: impl Into<ToBus>) {
        self.input(Input::Frame { conn, frame: frame.into() });
    }

    fn change(&mut self, change: &Change) {
        self.input(Input::Admin { conn: CLIENT, admin: Admin::Audit(change.event(None)), by: None });
    }

    fn input(&mut self, input: Input) {
        self.bus.handle_input(Now::default(), input);
    }
}

impl Run {
    /// Runs incarnations that crash, and then reads the store on a healthy disk. Chances are in permille.
    fn execute(&mut self, medium: Medium) -> Result<(), Difference> {
        while self.outcome.cuts < CUTS {
            let syncs_fail_permille = if medium == Medium::Failing { *self.draw.pick(&[0, 10, 50]) } else { 0 };
            self.lasting_faults = DiskCondition { syncs_fail_permille, ..DiskCondition::default() };
            self.outcome.lives += 1;
            self.draw_faults(200);
            let mut store = self.disk.open(&self.options);
            let result = store.as_mut().map_err(|error| error.clone().into()).and_then(|store| self.run_bus(store));
            match result {
                // The store may fail if the process has died, which *freezes* the disk, or if syncs fail.
                Err(Difference::Refused(_)) if self.disk.is_frozen() => {}
                Err(Difference::Refused(StoreError::Io(_))) if syncs_fail_permille > 0 => {}
                result => result?,
            }
            self.outcome.torn += u32::from(self.disk.is_frozen());
            if self.draw.chance(750) {
                self.outcome.cuts += 1;
                self.disk.cut(Cut { entries_lost_permille: *self.draw.pick(&[500, 1_000]), ..Cut::default() });
            } else {
                self.disk.kill();
            }
            drop(store);
            self.search_files()?;
        }
        self.lasting_faults = DiskCondition::default();
        self.draw_faults(0);
        let mut store = self.disk.open(&self.options)?;
        self.start(&mut store)?;
        for event in store.query(&Query::default())?.events {
            self.promise.check_read(&event).map_err(Difference::Wrong)?;
        }
        let mut reader = SqliteReader::open_read_only_with(FILE, &self.disk.options(&self.options))?;
        reader.check()?;
        reader.verify_chain(Some(self.promise.head()))?.altered.map_or(Ok(()), |it| Err(Difference::Wrong(it.why)))
    }

    /// Sets the disk's faults. With this chance, the process also dies within the next writes or syncs.
    fn draw_faults(&mut self, crash_permille: u32) {
        let mut trouble = self.lasting_faults.clone();
        let crashes = self.draw.chance(crash_permille);
        let dies_in_write = self.draw.chance(500);
        if crashes && dies_in_write {
            trouble.dies_at_write = Some(self.draw.between(1, 60));
        } else if crashes {
            trouble.dies_at_sync = Some(self.draw.between(1, 16));
        }
        self.outcome.harm += self.disk.take_counts().failed_syncs;
        // Each incarnation is one second later, and each of its commits has random draws of its own.
        self.disk.set_faults(trouble, u64::from(self.outcome.lives) * 1_000_000);
        self.disk.set_context(u64::from(self.outcome.lives) << 32 | self.outcome.commits);
    }

    /// Recovers the store, checks it, and creates a bus. Recovery finishes an interrupted cleaning by itself.
    fn start(&mut self, store: &mut SqliteStore) -> Result<Bus, Difference> {
        let recovered = store.recover()?;
        self.check_alive()?;
        match self.doubtful.take() {
            Some(commit) if recovered.position > self.promise.end => {
                self.outcome.doubtful_kept += 1;
                self.promise.apply(&commit);
            }
            gone => self.outcome.doubtful_gone += u32::from(gone.is_some()),
        }
        if recovered.position != self.promise.end {
            return Err(Difference::Shorter(format!(
                "the log ends at {}, not {}",
                recovered.position, self.promise.end
            )));
        }
        self.promise.answered = recovered.position;
        self.check_clean()?;
        Ok(Bus::new(Config::default(), recovered, Now::default()))
    }

    fn run_bus(&mut self, store: &mut SqliteStore) -> Result<(), Difference> {
        let bus = self.start(store)?;
        let mut running =
            RunningBus { store, bus, commit: None, answers: VecDeque::new(), deliveries: VecDeque::new() };
        running.input(Input::Connected { conn: CLIENT });
        running.input(Input::Connected { conn: INSTANCE });
        let service = ServiceName::of("mails");
        let instance = InstanceName::of("mails-1");
        let types = vec![EventType::of("Named")];
        // A log that is still this short may lack the rule that makes `name` a personal field.
        if self.promise.end.0 < 2 {
            running.change(&Change::Declared(Rule::new(EventType::of("Named"), ["name"])));
        }
        running.send(INSTANCE, Hello::new(service, instance, 1, types, 8));
        running.send(INSTANCE, Ready {});
        for _ in 0..STEPS_PER_INCARNATION {
            self.step(&mut running)?;
            self.check_alive()?;
            while let Some(output) = running.bus.poll_output() {
                self.handle_output(&mut running, output)?;
            }
        }
        Ok(())
    }

    /// Does one random thing: a client's request, a completion, the store's answers to the bus, a commit or a backup.
    fn step(&mut self, running: &mut RunningBus<'_>) -> Result<(), Difference> {
        let person = Key::of(format!("user-{}", self.draw.below(PERSONS)));
        match self.draw.below(40) {
            0..10 => {
                let events = vec![self.next_event(person)];
                running.send(CLIENT, Publish::new(1, events));
            }
            10..13 => running.change(&Change::Forgotten(vec![person])),
            13..17 => running.change(&Change::Lifted(vec![person])),
            17..19 => running.send(
                CLIENT,
                Read { request: 2, what: ReadWhat::Key { key: person, after: Version::ZERO, types: Vec::new() } },
            ),
            19..23 => {
                let Some(Deliver { token, event, .. }) = running.deliveries.pop_front() else { return Ok(()) };
                // If the delivered value was forgotten meanwhile, the handler copies it into a new event. That must not enter the log.
                let mut events = Vec::new();
                if self.promise.check_sent(event.data.as_str()).is_err() {
                    let id = EventId::of(format!("copy-{}", event.id));
                    events.push(NewEvent::new(id, EventType::of("Copied"), person, &[&event.data]));
                }
                running.send(INSTANCE, Complete::new(event.position, token, events));
            }
            23..32 => std::mem::take(&mut running.answers).into_iter().for_each(|answer| running.input(answer)),
            32..39 => return self.commit(running),
            _ => return self.back_up(running.store),
        }
        Ok(())
    }

    /// Draws a new event, or one that is sent again.
    fn next_event(&mut self, person: Key) -> NewEvent {
        let number = self.published.len() as u64;
        if number > 0 && self.draw.chance(250) {
            return self.draw.pick(&self.published).clone();
        }
        let data = json!({"number": number, "name": name(number).repeat(*self.draw.pick(&[1, 1, 30, 120, 700]))});
        let event = NewEvent::new(EventId::of(format!("e-{number}")), EventType::of("Named"), person, &data)
            .with_source(Source::of("shop"));
        self.published.push(event.clone());
        event
    }

    fn commit(&mut self, running: &mut RunningBus<'_>) -> Result<(), Difference> {
        let Some(commit) = running.commit.take() else { return Ok(()) };
        // `KEY` is the reserved key on which the bus records rules and forgettings.
        let changes_personal_data = commit.events.iter().any(|event| event.key.as_str() == KEY);
        self.draw_faults(if changes_personal_data { 300 } else { 20 });
        running.store.commit(&commit).inspect_err(|_| self.doubtful = Some(Arc::clone(&commit)))?;
        self.promise.apply(&commit);
        self.outcome.commits += 1;
        self.outcome.events += commit.events.len() as u64;
        running.input(Input::Committed { sequence: commit.sequence });
        self.run_follower(running.store).map_err(Difference::Wrong)
    }

    fn run_follower(&mut self, store: &mut SqliteStore) -> Result<(), String> {
        let Some(follower) = &mut self.follower else { return Ok(()) };
        let state = follower.turn(store, self.outcome.commits, FOLLOWER_CRASHES_PERMILLE)?;
        if state == FollowerState::Stopped {
            return Err("the follower has stopped, though the store has lost nothing".to_owned());
        }
        self.outcome.backups += u32::from(state == FollowerState::Current);
        self.promise.check_follower(&follower.files(), state == FollowerState::Current)
    }

    fn back_up(&mut self, store: &mut SqliteStore) -> Result<(), Difference> {
        if self.draw.chance(500) {
            // A backup without a path, which is never sent to a client, stays beside the store.
            return match store.back_up(None, None) {
                Ok(_) | Err(StoreError::NotAStore(_)) => Ok(()),
                Err(error) => Err(error.into()),
            };
        }
        let name = format!("backup-{}-{}", self.outcome.lives, self.outcome.backups);
        store.back_up(Some(Path::new(&name)), None)?;
        self.check_alive()?;
        self.outcome.backups += 1;
        let [backup, values] =
            ["", ".personal"].map(|ending| self.disk.file(&format!("{name}{ending}")).unwrap_or_default());
        self.promise.check_backup(&backup, &values).map_err(Difference::Wrong)
    }

    fn handle_output(&mut self, running: &mut RunningBus<'_>, output: Output) -> Result<(), Difference> {
        match output {
            Output::Commit(commit) => running.commit = Some(commit),
            Output::LookUp { id, look_up } => {
                running.answers.push_back(Input::LookedUp { id, found: Ok(running.store.look_up(&look_up)?) });
            }
            Output::Read { id, read } => {
                running.answers.push_back(Input::ReadDone { id, page: Ok(running.store.read(&read)?) });
            }
            Output::Answer { answer: AdminAnswer::Done(position), .. } => {
                self.promise.answered = position;
                if running.store.clean()? != Cleaning::Waits {
                    self.check_alive()?;
                    self.check_clean()?;
                }
            }
            Output::Send { frame: FromBus::Receipts(receipts), .. } => {
                if let Some(Receipt::Refused { message, .. }) = receipts.receipts.first() {
                    return Err(Difference::Wrong(format!("an event that was sent again is refused: {message}")));
                }
            }
            Output::Send { frame, .. } => {
                self.promise.check_sent(&frame.encode()).map_err(Difference::Wrong)?;
                if let FromBus::Deliver(deliver) = frame {
                    running.deliveries.push_back(deliver);
                }
            }
            Output::Stop { reason } => return Err(Difference::Wrong(reason)),
            Output::Answer { .. } | Output::Close { .. } | Output::CheckTerm | Output::Record(_) => {}
        }
        Ok(())
    }

    /// Fails if the process has died, since what it reports after that does not count.
    fn check_alive(&self) -> Result<(), StoreError> {
        if self.disk.is_frozen() { Err(StoreError::Io("the process is dead".to_owned())) } else { Ok(()) }
    }

    /// Checks the store's report that it is clean: each forgotten person is on its list, and no file holds a forgotten value.
    fn check_clean(&mut self) -> Result<(), Difference> {
        self.promise.mark_cleaned();
        let list = self.disk.file(&format!("{FILE}.forgotten")).unwrap_or_default();
        match self.promise.forgotten.iter().find(|person| !String::from_utf8_lossy(&list).contains(*person)) {
            Some(person) => Err(Difference::Wrong(format!("{person} is not in the list beside the store"))),
            None => self.search_files(),
        }
    }

    fn search_files(&self) -> Result<(), Difference> {
        let mut files = self.disk.model().files().into_iter().filter(|(name, _)| name.starts_with(FILE));
        files.try_for_each(|(name, bytes)| self.promise.check_file(&name, &bytes)).map_err(Difference::Wrong)
    }
}
