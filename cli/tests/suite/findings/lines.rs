//! A finding reads as a bug report, also in GitHub Actions, and is fixed or accepted by itself.

use std::fs;

use serde_json::Value;

use crate::support::{
    Scratch, code, dacapo, programs::python, scratch_for_programs, stderr, stdout, trial::assert_prints,
};

const SIM: &str = "sim -j 1 --profile calm --no-shrink";
const TITLE: &str = "Lost update of door.seen in POST /front";
const ANNOTATION: &str = "::error file=gallery/app.py,line=9,title=Lost update of door.seen in POST /";

/// A repository with the project in a folder.
struct Gallery(Scratch);

impl Gallery {
    fn of(name: &str, urls: &str) -> Option<Self> {
        let (gallery, python) = (Self(scratch_for_programs(name)), python()?);
        for folder in [".git", "gallery"] {
            fs::create_dir(gallery.0.join(folder)).expect("can be made");
        }
        gallery.write("app.py", include_str!("../programs/gallery.py"));
        let services = format!("services: {{ app: {{ command: {python} -S app.py }} }}");
        gallery
            .write("compose.yaml", &format!("{services}\nx-dacapo:\n  test: {{ command: curl -fsX POST {urls} }}\n"));
        Some(gallery)
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.0.join("gallery").join(file)).expect("is there")
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.0.join("gallery").join(file), text).expect("can be written");
    }

    /// Runs a command as a step of a job. Returns stdout and stderr.
    #[track_caller]
    fn says(&self, line: &str, exit: i32, parts: &[&str]) -> [String; 2] {
        let job = [("GITHUB_ACTIONS", "true"), ("GITHUB_STEP_SUMMARY", "../summary.md")];
        let output = dacapo(&self.0.join("gallery")).args(line.split(' ')).envs(job).output().expect("starts");
        let both = [stdout(&output), stderr(&output)];
        let words = both.concat().split_whitespace().collect::<Vec<_>>().join(" ");
        assert_prints(&(code(&output), words), exit, parts);
        assert!(!both.concat().contains("##["), "{both:?}");
        both
    }
}

#[test]
fn one_mistake_of_two_routes_is_shown_and_annotated_once_and_saved_twice() {
    let Some(gallery) = Gallery::of("lines-grouped", "app/front app/back") else { return };
    let told = [
        &format!("{TITLE}, also in POST /back VIOLATED as_if_in_turn"),
        "seen is 41, expected 42",
        "app.py:10 in count: db.execute(",
        "look at app.py:9 in count",
        "same lines Lost update of door.seen in POST /back",
    ];
    let [text, _] = gallery.says(&format!("{SIM} -n 2 --partition 1/1"), 1, &told);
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
fn a_finding_is_accepted_or_fixed_whatever_else_its_route_shows() {
    let Some(gallery) = Gallery::of("lines-apart", "app/sign") else { return };
    gallery.says(
        &format!("{SIM} --strict"),
        1,
        &[
            "Server error after a race in POST /sign VIOLATED no_error_in_race",
            "look at app.py:16",
            "VIOLATED as_if_in_turn",
        ],
    );

    let compose = gallery.read("compose.yaml");
    let acceptance = "{ property: no_error_in_race, message: 'POST /sign was **', reason: rare }";
    gallery.write("compose.yaml", &format!("{compose}  accept: [{acceptance}]"));
    let [text, _] = gallery.says(&format!("{SIM} --bugs other"), 1, &["accepted POST /sign (no_error_in_race)"]);
    assert!(!text.contains("strict") && !text.contains("matches nothing"), "{text}");

    gallery.write("compose.yaml", &compose);
    gallery.write("app.py", &gallery.read("app.py").replace("insert into", "insert or ignore into"));
    gallery.says("bugs rerun", 1, &["shows another finding", "fixed: ", "1 of 2 bugs still fails"]);
}

#[test]
fn a_campaign_that_cannot_run_has_a_summary_without_the_secrets_of_its_flags() {
    let Some(gallery) = Gallery::of("lines-erred", "app/front") else { return };
    gallery.says("sim --test TOKEN=k7q2m9x4;false", 2, &["TOKEN=***", "::error"]);
    let summary = gallery.read("../summary.md");
    assert!(summary.contains("## Dacapo ended with an error") && !summary.contains("k7q2m9x4"), "{summary}");
}
