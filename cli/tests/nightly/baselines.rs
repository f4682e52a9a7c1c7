//! What a baseline run cannot repeat hides no mistake.

#![cfg(target_os = "linux")]

use crate::support::{apps::kiosk::race, trial::assert_prints};

#[test]
fn neither_a_signature_nor_a_cache_nor_a_refused_file_hides_a_lost_update() {
    const SCRIPT: &str = r#"id=$(post uploads | cut -d'"' -f4); post uploads/$id/$(echo $id | tr a-f A-F)
        curl -s app/parts; post like; curl -s app/likes"#;
    let Some(found) = race("calm-hidden", SCRIPT, "3") else { return };
    assert_prints(&found, 1, &["GET /parts: parts is 1, expected 2", "GET /likes: likes is 1, expected 2"]);
}
