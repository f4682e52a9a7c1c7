//! What a newcomer reads first teaches one way: typed services, actions, workflows and folds.

use crate::tree::{files, read};

/// The paths of those files begin with one of these.
const FIRST_PAGES: [&str; 7] = [
    "README.md",
    "sim/src/lib.rs",
    "docs/tutorials/",
    "examples/expiry/",
    "examples/tickets/",
    "examples/seats/README.md",
    "benches/orders/sagas/on_dacapo.",
];

const OTHER_FORMS: [&str; 4] = ["impl Service for", ".workload(", "bus:workload", "promise("];

#[test]
fn no_first_page_shows_another_form() {
    let files = files();
    for first in FIRST_PAGES {
        let pages: Vec<_> = files.iter().filter(|path| path.to_string_lossy().starts_with(first)).collect();
        assert!(!pages.is_empty(), "{first} has moved");
        for page in pages {
            for line in read(page).lines() {
                let has_function_as_invariant = line.contains("bus:invariant(") && line.contains("function");
                let has_other_form = OTHER_FORMS.iter().any(|form| line.contains(form));
                assert!(!has_function_as_invariant && !has_other_form, "{} has another form: {line}", page.display());
            }
        }
    }
}
