//! A finding reads as a bug report, also in GitHub Actions.

use serde_json::Value;

use crate::support::apps::gallery::Gallery;

const SIM: &str = "sim -j 1 --profile calm --no-shrink";
const TITLE: &str = "Lost update of door.seen in POST /front";
const ANNOTATION: &str = "::error file=gallery/app.py,line=9,title=Lost update of door.seen in POST /";

#[test]
fn one_mistake_of_two_routes_is_shown_and_annotated_once_and_saved_twice() {
    let Some(gallery) = Gallery::of("lines-grouped", "app/front app/back") else { return };
    let expected = [
        &format!("{TITLE}, also in POST /back VIOLATED as_if_in_turn"),
        "seen is 41, expected 42",
        "app.py:10 in count: db.execute(",
        "look at app.py:9 in count",
        "same lines Lost update of door.seen in POST /back",
    ];
    let [text, _] = gallery.says(&format!("{SIM} -n 2 --partition 1/1"), 1, &expected);
    assert_eq!(["VIOLATED", r#""property""#, "::error"].map(|part| text.matches(part).count()), [1, 2, 0], "{text}");

    let [json, notes] = gallery.says("bugs merge .dacapo/partitions --no-shrink --json --junit out.xml", 1, &[]);
    assert_eq!(notes.lines().filter(|line| line.starts_with(ANNOTATION)).count(), 1, "{notes}");
    let lines: Vec<Value> = json.lines().map(|line| serde_json::from_str(line).expect("is JSON")).collect();
    let [first, second] = [0, 1].map(|nth| &lines.last().expect("has a summary")["findings"][nth]);
    assert!(first["title"] == TITLE && first["comparisons"][0]["expected"] == "42", "{first}");
    assert!(second["same_lines_as"] == first["id"] && second["sources"][0]["line"] == 9, "{second}");
    assert!(gallery.read("out.xml").contains(r#" file="gallery/app.py" line="9">"#));
    assert!(gallery.read("../summary.md").contains(&format!("### {TITLE}")));
    assert!(gallery.read(".dacapo/runs/index.html").contains("# &lt;b&gt;"));

    gallery.write("app.py", &format!("\n{}", gallery.read("app.py")));
    gallery.says("bugs rerun", 1, &[&ANNOTATION.replace('9', "10"), "2 of 2 bugs still fail"]);
}

#[test]
fn a_campaign_that_cannot_run_has_a_summary_without_the_secrets_of_its_flags() {
    let Some(gallery) = Gallery::of("lines-erred", "app/front") else { return };
    gallery.says("sim --test TOKEN=k7q2m9x4;false", 2, &["TOKEN=***", "::error"]);
    let summary = gallery.read("../summary.md");
    assert!(summary.contains("## Dacapo ended with an error") && !summary.contains("k7q2m9x4"), "{summary}");
}
