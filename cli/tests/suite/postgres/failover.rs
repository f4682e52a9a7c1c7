//! Three buses, a primary and a synchronous replica are killed and paused, under a bank at work.
//!
//! Each fault strikes once; `tools/failover` adds rounds at random. Outages are printed and not judged, since a busy
//! machine stretches them: the simulator holds them to their bound.

use std::{collections::BTreeMap, path::Path, time::Duration};

use dacapo_core::digest::digest_of;
use rustix::process::Signal;
use tokio::{runtime::Runtime, sync::watch, time::timeout};

use super::{
    at_work::{self, Bank, Pulse},
    buses::Bus,
};
use crate::support::{
    code, free_port,
    postgres::{Replicates, Server, until, url},
    run,
    traffic::{PATIENCE, judge},
};

/// Longer than the lease, and than a call of the store may take.
const DATABASE_PAUSE: Duration = Duration::from_secs(2);

/// So many beats cannot all have been on their way before a fault.
const BEATS: usize = 20;

/// It strikes, and returns what heals it.
type Fault = fn(&mut Cluster) -> Healing;
type Healing = fn(&mut Cluster);

const FAULTS: &[(&str, Fault)] = &[
    ("leader ended", |it| {
        assert_eq!(it.buses[0].process.end(), Some(0));
        |it| it.buses[0].restart()
    }),
    ("leader killed", |it| {
        it.buses[0].process.kill();
        |it| it.buses[0].restart()
    }),
    ("leader paused", |it| {
        it.buses[0].signal(Signal::STOP);
        |it| it.buses[0].signal(Signal::CONT)
    }),
    ("standby killed", |it| {
        it.buses[1].process.kill();
        |it| it.buses[1].restart()
    }),
    ("standby paused", |it| {
        it.buses[2].signal(Signal::STOP);
        |it| it.buses[2].signal(Signal::CONT)
    }),
    ("primary killed, replica promoted", |it| {
        it.primary.kill();
        it.replica.promote();
        |it| {
            let replica = it.replica.replica(it.primary.port(), Replicates::Synchronously);
            it.primary = std::mem::replace(&mut it.replica, replica);
        }
    }),
    ("primary killed and started", |it| {
        it.primary.restart();
        |_| ()
    }),
    ("primary paused for 2 s", |it| pause(&it.primary)),
    ("replica killed and started", |it| {
        it.replica.restart();
        |_| ()
    }),
    ("replica paused for 2 s", |it| pause(&it.replica)),
];

struct Cluster {
    /// When a fault strikes, the first one leads.
    buses: [Bus; 3],
    primary: Server,
    replica: Server,
}

#[test]
fn nothing_acknowledged_is_lost_whoever_is_killed_or_paused() {
    let number = |name| std::env::var(name).ok().map(|text| text.parse::<usize>().expect(name));
    let (rounds, seed) = (number("DACAPO_FAILOVER_ROUNDS").unwrap_or(FAULTS.len()), number("DACAPO_FAILOVER_SEED"));
    let Some(primary) = Server::start() else { return };
    let replica = primary.replica(free_port(), Replicates::Synchronously);
    let store = url(&[primary.port(), replica.port()]);
    let mut cluster = Cluster { buses: [(); 3].map(|()| Bus::start(&store, &[])), primary, replica };
    let buses = cluster.buses.each_ref().map(Bus::url).join(",");

    let runtime = Runtime::new().expect("starts");
    let (stop, stopped) = watch::channel(false);
    let pulses = [Pulse::default(), Pulse::default()];
    let paying = runtime.spawn(at_work::pay(buses.clone(), pulses[0].clone(), stopped.clone()));
    let banking = runtime.spawn(Bank::start(&buses).serve_a_customer(stopped));
    runtime.spawn(at_work::audit(buses, pulses[1].clone()));
    let work_goes_on = |after: &str| {
        for pulse in &pulses {
            let count = pulse.count();
            until(&format!("work goes on after: {after}"), || pulse.count() >= count + BEATS);
        }
    };

    let mut outages: BTreeMap<usize, Vec<[Duration; 2]>> = BTreeMap::new();
    for round in 0..rounds {
        until("all buses have their roles", || cluster.buses.iter().all(Bus::has_role));
        work_goes_on("healing");
        cluster.buses.sort_by_cached_key(|bus| !bus.leads());
        let drawn = digest_of(round as u64, &seed) as usize % FAULTS.len();
        let kind = if round < FAULTS.len() { round } else { drawn };
        let (name, inject) = FAULTS[kind];
        let before = pulses.each_ref().map(|pulse| (pulse, pulse.count()));
        let heal = inject(&mut cluster);
        work_goes_on(name);
        outages.entry(kind).or_default().push(before.map(|(pulse, count)| pulse.silence_since(count)));
        heal(&mut cluster);
    }

    stop.send_replace(true);
    let ended = runtime.block_on(async { timeout(PATIENCE, async { tokio::try_join!(paying, banking) }).await });
    let (accepted, transfers) = ended.expect("all money arrives").expect("nothing went wrong");
    until("every payment is audited", || audited(&store) >= accepted.len());
    judge(Path::new(&store), &accepted);
    assert_eq!(code(&run(Path::new("."), &["verify", "--store", &store])), 0);
    assert!(transfers > 0);

    println!("{rounds} rounds, {} payments, {transfers} transfers", accepted.len());
    println!("| fault | rounds | publisher: median | p99 | instance: median | p99 |\n|---|--:|--:|--:|--:|--:|");
    for (kind, outages) in outages {
        let [publisher, instance] = [0, 1].map(|client| {
            let mut seconds: Vec<_> = outages.iter().map(|outage| outage[client].as_secs_f64()).collect();
            seconds.sort_by(f64::total_cmp);
            format!("{:.2} | {:.2}", seconds[seconds.len() / 2], seconds[seconds.len() * 99 / 100])
        });
        println!("| {} | {} | {publisher} | {instance} |", FAULTS[kind].0, outages.len());
    }
}

#[expect(clippy::disallowed_methods, reason = "the time is the fault")]
fn pause(server: &Server) -> Healing {
    server.pause();
    std::thread::sleep(DATABASE_PAUSE);
    server.resume();
    |_| ()
}

fn audited(store: &str) -> usize {
    use dacapo_core::store::{Page, Read, Reader as _};
    let mut reader = dacapo_backends::StoreReader::open(store).expect("opens");
    let read = Read::Keys { after: Some(dacapo_core::Key::of("audit-")), limit: 0 };
    let Ok(Page::Keys { heads, .. }) = reader.read(&read) else { return 0 };
    heads.iter().filter(|(key, _)| key.as_str().starts_with("audit-")).map(|(_, version)| version.0 as usize).sum()
}
