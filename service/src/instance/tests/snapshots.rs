//! Several states are read at one position, however the replies and deliveries of a busy log interleave.

use dacapo_core::{
    digest::digest_of,
    planted::{BUILT_IN, Bug, Planted},
};

use super::*;

const ACCOUNTS: u64 = 12;

pub(super) fn account(number: u64) -> Key {
    Key::of(format!("acc-{}", number % ACCOUNTS))
}

/// Adds up all accounts, in the way that `how` names.
pub(super) fn total(how: &str, context: &mut Context<'_, Sum>) -> Result<i64, Interrupt> {
    let keys: Vec<Key> = (0..ACCOUNTS).map(account).collect();
    match how {
        "together" => Ok(context.states(&keys)?.iter().map(|state| state.sum).sum()),
        "unguarded" => keys.iter().map(|key| Ok(context.state_unguarded(key)?.sum)).sum(),
        // Which further key it reads depends on what it has read, and so differs in each run on a busy log.
        _ => {
            let states = context.states(&keys)?;
            let moves: usize = states.iter().map(|state| state.folded.len()).sum();
            let receipt = context.state(&Key::of(format!("receipt-{moves}")))?.sum;
            Ok(states.iter().map(|state| state.sum).sum::<i64>() + receipt)
        }
    }
}

/// A bus that commits a move before each of its steps, and whose replies to reads overtake each other.
struct BusyBus {
    rig: Rig,
    seed: u64,
    replies: Vec<Events>,
    undelivered: std::collections::VecDeque<Arc<Event>>,
    moves: u64,
    audits: Vec<i64>,
}

impl BusyBus {
    fn new(seed: u64, planted: Planted) -> Self {
        let rig =
            Rig::ready_with(|config| (config.states_max, config.planted) = ([2, 100][seed as usize % 2], planted));
        Self { rig, seed, replies: Vec::new(), undelivered: [].into(), moves: 0, audits: Vec::new() }
    }

    fn draw(&mut self, below: usize) -> usize {
        self.seed = digest_of(self.seed, &below);
        (self.seed % below as u64) as usize
    }

    /// The receipt of the present number of moves is 0, and the next move changes it.
    fn commit_move(&mut self) {
        let (from, to, n) = (self.draw(99) as u64, self.draw(99) as u64, 1 + self.draw(999) as i64);
        self.rig.put(&format!("receipt-{}", 2 * self.moves), 1);
        self.moves += 1;
        for (key, n) in [(account(from), -n), (account(to), n)] {
            let event = self.rig.put(key.as_str(), n);
            self.undelivered.push_back(event);
        }
    }

    fn step(&mut self) {
        self.commit_move();
        for frame in self.rig.take_sent() {
            match frame {
                ToBus::Read(read) => self.replies.push(self.rig.reply_to(&read)),
                ToBus::Complete(complete) => {
                    self.audits.extend(complete.events.iter().map(|it| it.data.to::<i64>().expect("is a total")));
                    self.rig.commit(complete);
                }
                other => panic!("{other:?}"),
            }
        }
        for _ in 0..self.draw(5) {
            if self.rig.instance.deliveries.unanswered() < 4
                && let Some(event) = self.undelivered.pop_front()
            {
                self.rig.deliver(&event);
            }
        }
        for _ in 0..self.draw(4).min(self.replies.len()) {
            let next = self.draw(self.replies.len());
            self.rig.frame(self.replies.swap_remove(next));
        }
    }

    /// Returns the total that a route shows, or that a handler emits.
    fn total(&mut self, id: u64, how: &str) -> i64 {
        if how == "unguarded" {
            let audit = self.rig.log("audit", "Move", &());
            self.rig.deliver(&audit);
        } else {
            self.rig.ask(id, Request { route: "/total/{key}", ..get(how) });
        }
        for _ in 0..400 {
            self.step();
            if let Some(total) = self.audits.pop().or_else(|| self.rig.answers.get(&id)?.body.parse().ok()) {
                return total;
            }
        }
        panic!("steady writes starve the total that is read {how}");
    }
}

fn totals(how: &str, planted: Planted) -> Vec<i64> {
    let of_seed = |seed| {
        let mut bus = BusyBus::new(seed, planted);
        [1, 2, 3].map(|id| bus.total(id, how))
    };
    (0..dacapo_testkit::repeats(6, 200)).flat_map(of_seed).collect()
}

#[test]
fn a_total_is_right_and_ends_although_every_step_of_the_bus_commits_a_move() {
    for how in ["together", "unguarded", "dependent"] {
        let totals = totals(how, Planted::NONE);
        assert!(totals.iter().all(|total| *total == 0), "{how}: {totals:?}");
    }
}

#[test]
fn without_snapshots_the_same_totals_are_wrong() {
    let totals = totals("together", Planted::bug(Bug::TornRead));
    assert_eq!(totals.iter().any(|total| *total != 0), BUILT_IN, "{totals:?}");
}

#[test]
fn a_total_that_cannot_be_confirmed_gets_a_503_that_names_what_it_waited_for() {
    let mut rig = Rig::ready_with(|config| config.request_deadline = Duration::from_secs(1));
    rig.ask(1, Request { route: "/total/{key}", ..get("together") });
    rig.pass(Duration::from_secs(1));
    let Response { status: 503, body, .. } = &rig.answers[&1] else { panic!("{:?}", rig.answers) };
    assert!(body.contains("for the state of acc-0, acc-1, acc-10 and 9 more"), "{body}");
}
