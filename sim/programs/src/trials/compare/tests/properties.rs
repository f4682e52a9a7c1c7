//! Generated runs: every change of state is a difference, and names decide nothing.

use std::fmt::Write as _;

use dacapo_harness::basics::draw::Stream;
use serde_json::{Map, json};

use super::*;

/// Names that a comparison by spelling would stumble over. None is a hint.
const NAMES: [&str; 12] =
    ["liquid", "TOTAL_PAID", "count", "errors", "key", "value", "result", "time", "userid", "ok", "token", "data"];

/// Makes a run. Its structure depends on the seed alone.
struct Generator {
    stream: Stream,
    /// By how many places all names are rotated.
    renaming: usize,
    noise: u64,
    /// The id that the database has issued.
    id: u64,
    /// The number of the leaf of state that gets another value, and how many there are so far.
    changed: Option<u64>,
    leaves: u64,
}

impl Generator {
    fn new(seed: u64, renaming: usize, noise: u64, id: u64, changed: Option<u64>) -> Self {
        Self { stream: Stream::new(seed, "runs"), renaming, noise, id, changed, leaves: 0 }
    }

    fn name(&self, nth: u64) -> &'static str {
        NAMES[(nth as usize + self.renaming) % NAMES.len()]
    }

    fn state(&mut self) -> u64 {
        self.leaves += 1;
        self.stream.between(0, 3) + u64::from(self.changed == Some(self.leaves - 1))
    }

    fn json(&mut self, depth: u64) -> Value {
        match self.stream.between(if depth == 0 { 5 } else { 0 }, if depth < 2 { 6 } else { 4 }) {
            0 => self.state().into(),
            1 => self.state().is_multiple_of(2).into(),
            2 => format!("{} of order #{}", self.state(), self.id).into(),
            3 => format!("/{}/{}?{}={}", self.name(0), self.state(), self.name(1), self.state()).into(),
            4 => json!(Some(self.state()).filter(|number| *number > 0)),
            5 => (0..self.stream.between(1, 2)).map(|_| self.json(depth + 1)).collect(),
            _ => {
                // The name of the noise is that of state at other depths.
                let mut fields = Map::from_iter([(self.name(depth).to_owned(), self.noise.into())]);
                for nth in 1..=self.stream.between(1, 3) {
                    fields.insert(self.name(depth + nth).to_owned(), self.json(depth + 1));
                }
                fields.into()
            }
        }
    }

    fn page(&mut self) -> String {
        let mut page = String::new();
        for nth in 0..3 {
            let (name, state, noise, id) = (self.name(nth), self.state(), self.noise, self.id);
            match self.stream.between(0, 2) {
                0 => write!(page, "<input name='{name}' value='{state}'>"),
                1 => write!(page, "<p class='{name}'>{state} at 10:{noise}</p>"),
                _ => write!(page, "<li><a href='/x/{id}?{name}={state}'>more</a>"),
            }
            .unwrap();
        }
        page
    }

    fn run(&mut self) -> ScriptRun {
        let columns = format!("{}:issued {} {} {}", self.name(0), self.name(1), self.name(2), self.name(3));
        let rows = json!([[self.id, self.noise, self.state(), self.json(1)]]);
        ScriptRun {
            responses: look(&[&self.json(0).to_string(), &self.page()]).responses,
            calls: vec![call(&format!("POST /{}/{}", self.name(4), self.id), &self.json(0).to_string())],
            ..stored(vec![table(self.name(5), &columns, rows)])
        }
    }
}

#[test]
fn each_change_of_state_and_nothing_else_is_a_difference_under_any_names() {
    for seed in 0..12 {
        for renaming in [seed as usize, seed as usize + 5] {
            let mut first = Generator::new(seed, renaming, 10, 2, None);
            let (baseline, routes) = (first.run(), [6, 7].map(|nth| format!("GET /{}", first.name(nth))));
            let run = |noise, id, changed| Generator::new(seed, renaming, noise, id, changed).run();
            let mut rules = Rules::of(&trial(&[&routes[0], &routes[1]]), &[]);
            rules.learn([&baseline, &run(11, 2, None)]);
            let id = if seed % 2 == 0 { 2 } else { 34 };
            assert_eq!(sentences(&rules, &run(12, id, None), &baseline), NONE, "seed {seed}");
            for leaf in 0..first.leaves {
                assert_ne!(sentences(&rules, &run(12, id, Some(leaf)), &baseline), NONE, "seed {seed}, leaf {leaf}");
            }
        }
    }
}

#[test]
fn any_two_texts_are_equal_once_they_were_learned_from_baselines() {
    #[rustfmt::skip]
    const PARTS: [&str; 22] = [
        "ä", "\"", "'", "<input name=", " value=", ">", "<", "<p>", "</p>", "<script>", "=", ":", "/", "&", "&#228;", "id", "1",
        "07", "a1b2c3d4e5", "\r\n", " ", "{",
    ];
    for seed in 0..300 {
        let mut stream = Stream::new(seed, "texts");
        let [one, other] =
            [(); 2].map(|()| look(&[&(0..stream.between(0, 25)).map(|_| *stream.pick(&PARTS)).collect::<String>()]));
        assert_eq!(sentences(&learned([&one, &other]), &one, &other), NONE, "seed {seed}");
    }
}
