//! Programs that end by themselves again and again: the most frequent reason why nothing is answered.

use std::collections::BTreeMap;

use dacapo_core::{NodeName, trace::What};

/// A program that ends more often is worth a sentence.
const OFTEN: u64 = 5;

/// How the library says that a program wanted to start another program or process.
const REFUSED: &str = "refused another p";

/// What is known of each host that runs a program.
#[derive(Debug, Default)]
pub(crate) struct Ends(BTreeMap<NodeName, Lives>);

#[derive(Debug, Default)]
struct Lives {
    /// How often it has ended by itself.
    ended: u64,
    /// How it did so the last time.
    how: String,
    /// What it wrote last.
    said: Option<String>,
    is_refused: bool,
}

impl Ends {
    /// Takes the next record.
    pub(crate) fn see(&mut self, node: &NodeName, what: &What) {
        match what {
            What::Said { text } => {
                let lives = self.0.entry(node.clone()).or_default();
                if text.starts_with(REFUSED) {
                    lives.is_refused = true;
                } else {
                    lives.said = Some(text.clone());
                }
            }
            // What faults do to it has other words.
            What::Stopped { reason } if reason.starts_with("it ") => {
                let lives = self.0.entry(node.clone()).or_default();
                lives.ended += 1;
                lives.how.clone_from(reason);
            }
            _ => {}
        }
    }

    /// The program that has ended most often, in a sentence, if that was often.
    pub(crate) fn words(&self) -> Option<String> {
        let (node, lives) =
            self.0.iter().max_by_key(|(_, lives)| lives.ended).filter(|(_, lives)| lives.ended > OFTEN)?;
        let said = lives.said.as_ref().map_or_else(String::new, |said| format!(", after it wrote: {said}"));
        let refused = if lives.is_refused {
            "; it wanted to start another program, which is not simulated: name that program instead"
        } else {
            ""
        };
        Some(format!("{node} has ended {} times: {}{said}{refused}", lives.ended, lives.how))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_that_cannot_start_is_named_with_its_last_words() {
        let (shop, mut ends) = (NodeName::of("shop-0"), Ends::default());
        ends.see(&shop, &What::Stopped { reason: "killed".to_owned() });
        for _ in 0..6 {
            assert_eq!(ends.words(), None);
            ends.see(&shop, &What::Said { text: "no settings".to_owned() });
            ends.see(&shop, &What::Stopped { reason: "it ended with code 3".to_owned() });
        }
        let words = "shop-0 has ended 6 times: it ended with code 3, after it wrote: no settings";
        assert_eq!(ends.words().as_deref(), Some(words));
        ends.see(&shop, &What::Said { text: "refused another program".to_owned() });
        assert!(ends.words().is_some_and(|words| words.contains("name that program instead")));
    }
}
