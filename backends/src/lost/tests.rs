//! What comes back of the events that a restore has lost.

use dacapo_core::{
    EventId, EventType, Key, NewEvent, ServiceName, Source, Version, WallTime,
    store::{Ended, LaneRecord, LookUp, Query, Reader as _, Taken},
    timer::NextTimers,
};
use serde_json::{Value, json};

use super::*;
use crate::SqliteStore;

const CALL: &str = "CallRequested.billing.bank";

/// A store that is written as a bus would.
struct Log {
    store: SqliteStore,
    term: Term,
    events: Vec<Arc<Event>>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Origin {
    Store,
    Export,
}

impl Log {
    /// Ann and Cy have timers. Ann's has fired, and its event is parked.
    fn backup() -> Self {
        let mut store = SqliteStore::open_in_memory().unwrap();
        let mut log = Self { term: store.recover().unwrap().term, store, events: Vec::new() };
        log.register("billing", "Due");
        log.set_timer("cy");
        log.set_timer("ann");
        log.append(timer::event_of(&log.last()).unwrap());
        let (service, key, parked) = (ServiceName::of("billing"), Key::of("ann"), Some("it fails".to_owned()));
        let lane = LaneRecord { service: service.clone(), key, next_version: Version(2), failures: 8, parked };
        let frontiers = vec![(service, log.last().position)];
        log.commit(Commit { lanes: vec![LaneChange::Put(lane)], frontiers, ..Commit::default() });
        log
    }

    /// Then a new courier charges Ann, Cy cancels, and Bob joins.
    fn former() -> Self {
        let mut log = Self::backup();
        let due = log.last();
        log.register("billing.bank", CALL);
        log.handle("billing", &due, CALL, &json!({ "call": { "request": { "path": "/charges" } } }));
        log.handle("billing.bank", &log.last(), "Charged", &Value::Null);
        log.append(log.draft(timer::CANCELLED, "cy", &json!({ "name": "renewal" })));
        log.set_timer("bob");
        log
    }

    fn last(&self) -> Arc<Event> {
        Arc::clone(self.events.last().unwrap())
    }

    fn draft(&self, event_type: &str, key: &str, data: &Value) -> NewEvent {
        let id = EventId::of(format!("{}-{key}", self.events.len()));
        NewEvent::new(id, EventType::of(event_type), Key::of(key), data).with_source(Source::of("billing"))
    }

    fn commit(&mut self, commit: Commit) {
        self.store.commit(&Commit { term: self.term, ..commit }).unwrap();
    }

    fn append(&mut self, event: NewEvent) {
        let heads = self.store.look_up(&LookUp { heads: vec![event.key.clone()], ..LookUp::default() }).unwrap().heads;
        let (position, version) = (self.events.len() as u64 + 1, heads[&event.key].version.next());
        self.events.push(Arc::new(event.accepted(Position(position), version, WallTime(position * 1_000))));
        self.commit(Commit { events: vec![self.last()], ..Commit::default() });
    }

    fn set_timer(&mut self, key: &str) {
        self.append(self.draft(timer::SET, key, &json!({ "name": "renewal", "type": "Due", "after_ms": 1 })));
    }

    fn register(&mut self, name: &str, event_type: &str) {
        self.append(self.draft(services::REGISTERED, &format!("$service/{name}"), &json!({ "start": "beginning" })));
        let types = vec![Taken { event_type: EventType::of(event_type), since: Position::ZERO }];
        let service = ServiceRecord { name: ServiceName::of(name), types, frontier: Position::ZERO };
        self.commit(Commit { services: vec![service], ..Commit::default() });
    }

    fn handle(&mut self, service: &str, cause: &Event, produces: &str, data: &Value) {
        let effect = self.draft(produces, cause.key.as_str(), data).with_source(Source::of(service));
        self.append(effect.with_causation(cause.id.clone()).with_correlation(cause.correlation.clone()));
        let completion = Completion {
            service: ServiceName::of(service),
            position: cause.position,
            key: cause.key.clone(),
            version: cause.version,
            ended: Ended::Completed,
            instance: None,
            epoch: 1,
            attempt: 1,
            time: self.last().time,
            produced: vec![self.last().position],
        };
        self.commit(Commit { completions: vec![completion], ..Commit::default() });
    }

    /// Is interrupted after its first commit.
    fn bring_back(&mut self, former: &mut Self, origin: Origin, scope: Scope) -> Result<Option<Summary>, StoreError> {
        let (recovered, services) = (self.store.recover()?, former.store.recover()?.services);
        let mut former = match origin {
            Origin::Store => Former::of_store(&mut former.store, services, &mut self.store)?,
            Origin::Export => {
                let exported = former.events.iter().cloned().map(Ok);
                Former::of_export(exported.clone(), Some(exported), &mut self.store)?
            }
        };
        bring_back(&mut self.store, &recovered, &mut former, (scope, Salts::default()), &mut |_| false)
    }

    fn waiting(&mut self) -> Vec<String> {
        let page = self.store.read(&NextTimers::read(WallTime(1 << 40), 0)).unwrap();
        NextTimers::answered_by(page).unwrap().iter().map(|event| event.key.to_string()).collect()
    }
}

#[test]
fn large_payloads_are_not_held_and_come_back_in_commits_of_bounded_size() {
    for origin in [Origin::Store, Origin::Export] {
        let (mut log, mut former) = (Log::backup(), Log::former());
        for letter in ["a", "b", "c", "d", "e", "f"] {
            former.append(former.draft("Stored", "document", &letter.repeat(1_000_000).into()));
        }
        let read = Former::of_store(&mut former.store, Vec::new(), &mut log.store).unwrap();
        assert!(read.events.iter().map(|event| event.bytes()).sum::<usize>() < 10_000);
        drop(read);
        assert_eq!(log.bring_back(&mut former, origin, Scope::Everything).unwrap(), None, "{origin:?}");
        assert_eq!(log.bring_back(&mut former, origin, Scope::Everything).unwrap().unwrap().events, 1);
        for event in &former.events {
            let restored = log.store.query(&former::query_from(event.position, 1)).unwrap().events;
            assert!(restored[0] == *event, "{origin:?} at {}", event.position);
        }
    }
}

#[test]
fn what_was_handled_stays_handled_and_timers_are_as_they_were() {
    for origin in [Origin::Store, Origin::Export] {
        let (mut log, mut former) = (Log::backup(), Log::former());
        let first = log.bring_back(&mut former, origin, Scope::Everything).unwrap().unwrap();
        assert_eq!((first.events, first.calls, first.completions), (5, 1, 2), "{origin:?}");
        let second = log.bring_back(&mut former, origin, Scope::Everything).unwrap().unwrap();
        assert_eq!((second.events, second.completions), (0, 0), "{origin:?}");

        assert_eq!(log.store.query(&Query::default()).unwrap().events, former.events);
        assert_eq!(log.waiting(), ["bob"]);
        let recovered = log.store.recover().unwrap();
        assert_eq!(recovered.services, former.store.recover().unwrap().services);
        assert_eq!(recovered.lanes[0].parked, None);
        log.store.check().unwrap();
    }
}

#[test]
fn inputs_come_back_with_their_timers_and_calls_with_former_keys_are_counted() {
    let (mut log, mut former) = (Log::backup(), Log::former());
    let summary = log.bring_back(&mut former, Origin::Store, Scope::Inputs).unwrap().unwrap();
    assert_eq!((summary.events, summary.left_out, summary.completions, summary.keys_by_place), (3, 2, 0, 1));
    assert_eq!(summary.causes_by_place, 2);
    assert_eq!(log.waiting(), ["bob"]);
    assert_eq!(log.bring_back(&mut former, Origin::Export, Scope::Inputs).unwrap().unwrap().events, 0);
    log.bring_back(&mut former, Origin::Store, Scope::Everything).expect_err("the effects would come too late");
}

/// Repairs from both origins, twice. Returns the types of the events of a key, each with the services that stay done with it.
fn repaired(former: &mut Log, key: &str) -> Vec<String> {
    let [of_store, of_export] = [Origin::Store, Origin::Export].map(|origin| {
        let mut log = Log::backup();
        assert_eq!(log.bring_back(former, origin, Scope::Repair).unwrap().unwrap().calls_left_out, 0);
        let second = log.bring_back(former, origin, Scope::Repair).unwrap().unwrap();
        assert_eq!((second.events, second.completions), (0, 0), "{origin:?}");
        log.store.check().unwrap();
        let mut lines = Vec::new();
        for event in log.store.query(&Query { key: Some(Key::of(key)), ..Query::default() }).unwrap().events {
            let mut words = vec![event.event_type.to_string()];
            words.extend(log.store.completions(&[event.position]).unwrap().iter().map(|it| it.service.to_string()));
            lines.push(words.join(" "));
        }
        lines
    });
    assert_eq!(of_store, of_export);
    of_store
}

#[test]
fn a_repair_keeps_a_call_with_its_chain_and_its_response_and_undoes_the_rest() {
    let mut former = Log::former();
    for (service, event_type) in [("orders", "Ordered"), ("points", "Ordered"), ("mails", "Charged")] {
        former.register(service, event_type);
    }
    former.append(former.draft("Ordered", "dee", &Value::Null));
    let ordered = former.last();
    former.handle("points", &ordered, "Awarded", &Value::Null);
    former.handle("orders", &ordered, "Due", &Value::Null);
    former.handle("billing", &former.last(), CALL, &Value::Null);
    former.handle("billing.bank", &former.last(), "Charged", &Value::Null);
    former.handle("mails", &former.last(), "Thanked", &Value::Null);
    let call = format!("{CALL} billing.bank");
    assert_eq!(repaired(&mut former, "dee"), ["Ordered orders", "Due billing", &call, "Charged"]);
}

#[test]
fn a_repair_keeps_an_open_call_and_the_earlier_steps_of_its_lane() {
    let mut former = Log::former();
    for produces in ["Reminded", CALL, "Reminded"] {
        former.append(former.draft("Due", "dee", &Value::Null));
        former.handle("billing", &former.last(), produces, &Value::Null);
    }
    assert_eq!(repaired(&mut former, "dee"), ["Due billing", "Reminded", "Due billing", CALL, "Due"]);
}

#[test]
fn a_timer_that_a_repair_keeps_ends_as_it_did() {
    for has_fired in [false, true] {
        let mut former = Log::former();
        former.append(former.draft("Due", "dee", &Value::Null));
        former.handle("billing", &former.last(), timer::SET, &json!({ "name": "late", "type": "Due", "after_ms": 1 }));
        let request = former.last();
        former.append(former.draft("Due", "dee", &Value::Null));
        former.handle("billing", &former.last(), CALL, &Value::Null);
        let (cause, end) = if has_fired {
            (timer::event_of(&request).unwrap(), "Closed")
        } else {
            (former.draft("Due", "dee", &Value::Null), timer::CANCELLED)
        };
        former.append(cause);
        former.handle("billing", &former.last(), end, &json!({ "name": "late" }));
        assert_eq!(repaired(&mut former, "dee")[4..], ["Due billing", end]);
    }
}

#[test]
fn an_interrupted_run_is_finished_by_the_next() {
    let mut former = Log::former();
    for _ in 0..COMMIT_ROWS / 2 {
        former.append(former.draft("Due", "bob", &Value::Null));
        former.handle("billing", &former.last(), "Renewed", &Value::Null);
    }
    let positions: Vec<_> = former.events.iter().map(|event| event.position).collect();
    for origin in [Origin::Store, Origin::Export] {
        let mut log = Log::backup();
        assert_eq!(log.bring_back(&mut former, origin, Scope::Everything), Ok(None));
        let summary = log.bring_back(&mut former, origin, Scope::Everything).unwrap().unwrap();
        assert_eq!(summary.position, former.last().position);
        assert_eq!(log.store.completions(&positions).unwrap().len(), 2 + COMMIT_ROWS / 2);
    }
}

#[test]
fn nothing_is_written_to_a_log_that_has_gone_its_own_way() {
    for origin in [Origin::Store, Origin::Export] {
        let mut log = Log::backup();
        log.append(log.draft(timer::CANCELLED, "bob", &json!({ "name": "renewal" })));
        let error = log.bring_back(&mut Log::former(), origin, Scope::Everything).unwrap_err();
        assert!(error.to_string().contains("position 5 ($TimerCancelled on bob)"), "{error}");
        assert_eq!(log.store.recover().unwrap().position, Position(5));
    }
}

#[test]
fn only_the_calls_of_today_rule_former_keys_out() {
    let services = Log::former().store.recover().unwrap().services;
    let mut log = Log::backup();
    assert_eq!(may_have_keys_by_place(&mut Log::former().store, &services), Ok(true));
    assert_eq!(may_have_keys_by_place(&mut log.store, &services), Ok(true));
    let mut call = log.draft(CALL, "ann", &json!({ "call": { "request": { "path": "/charges" } } }));
    call.attributes = call.attributes.with("dacapoplace", "0").unwrap();
    log.append(call);
    assert_eq!(may_have_keys_by_place(&mut log.store, &services), Ok(false));
}

#[test]
fn only_lineages_from_every_service_rule_former_causes_out() {
    let mut store = SqliteStore::open_in_memory().unwrap();
    let mut log = Log { term: store.recover().unwrap().term, store, events: Vec::new() };
    let without_calls = Log::backup().store.recover().unwrap().services;
    assert_eq!(may_have_causes_by_place(&mut log.store, &without_calls), Ok(false));
    let services = Log::former().store.recover().unwrap().services;
    for source in ["billing.bank", "billing"] {
        assert_eq!(may_have_causes_by_place(&mut log.store, &services), Ok(true));
        let mut event = log.draft("Invoiced", "ann", &Value::Null).with_source(Source::of(source));
        dacapo_core::lineage::set(&mut event, "any");
        log.append(event);
    }
    assert_eq!(may_have_causes_by_place(&mut log.store, &services), Ok(false));
    log.set_timer("ann");
    assert_eq!(may_have_causes_by_place(&mut log.store, &services), Ok(true), "an older bus may have fired it");
    let mut fired = timer::event_of(&log.last()).unwrap();
    dacapo_core::lineage::set(&mut fired, "any");
    log.append(fired);
    assert_eq!(may_have_causes_by_place(&mut log.store, &services), Ok(false));
    log.append(log.draft("Invoiced", "bob", &Value::Null).with_causation(log.last().id.clone()));
    assert_eq!(may_have_causes_by_place(&mut log.store, &services), Ok(true));
}

#[test]
fn an_export_leaves_in_doubt_what_follows_the_last_effect_of_a_lane() {
    let mut former = Log::former();
    for key in ["cy", "bob", "bob"] {
        former.append(former.draft("Due", key, &Value::Null));
    }
    former.handle("billing", &former.last(), "Renewed", &Value::Null);
    let summary = Log::backup().bring_back(&mut former, Origin::Export, Scope::Everything).unwrap().unwrap();
    assert_eq!((summary.completions, summary.in_doubt), (4, [(EventType::of("Due"), 1)].into()));
}

#[test]
fn from_an_export_a_new_courier_takes_its_open_calls_and_another_new_service_is_named() {
    let (mut restored, mut log) = (Log::backup().store, Log::backup());
    let due = log.last();
    log.register("billing.bank", CALL);
    log.register("mails", "Due");
    log.handle("billing", &due, CALL, &json!({ "call": { "request": { "path": "/charges" } } }));
    let recovered = restored.recover().unwrap();
    let mut former = Former::of_export(log.events.into_iter().map(Ok), None, &mut restored).unwrap();
    let how = (Scope::Everything, Salts::default());
    let summary = bring_back(&mut restored, &recovered, &mut former, how, &mut |_| true).unwrap().unwrap();
    assert_eq!(summary.may_lack_types, [ServiceName::of("mails")]);
    let courier =
        restored.recover().unwrap().services.into_iter().find(|it| it.name.as_str() == "billing.bank").unwrap();
    assert_eq!(courier.types, [Taken { event_type: EventType::of(CALL), since: Position::ZERO }]);
}
