//! The picture in the bank's README: two instances that decide on the same state, drawn from the run that its command finds.

use std::{fmt::Write as _, fs, path::Path};

use dacapo_campaign::bugs::base::BugBase;
use dacapo_harness::{
    RunOptions,
    runs::recorder::Keep,
    stories::explain::{Race, race},
};

use super::pages::root;

/// Each theme with its colours: text, quiet text, boxes, arrows, and what is wrong.
const THEMES: [(&str, [&str; 5]); 2] = [
    ("light", ["#1f2328", "#59636e", "#f6f8fa", "#0969da", "#d1242f"]),
    ("dark", ["#f0f6fc", "#9198a1", "#151b23", "#4493f8", "#f85149"]),
];

/// The lanes: one instance, the log, the other instance.
const LANES: [i32; 3] = [80, 430, 780];

/// Holds the pictures to the smallest plan of the one bug in this directory.
pub(crate) fn is_of_the_bug_in(directory: &Path) {
    let bug = BugBase::at(directory.join(".dacapo/bugs")).contents().expect("can be read").bugs.remove(0);
    let (bank, options) =
        (dacapo_bank::bank(), RunOptions { engine: bug.engine, keep: Keep::All, ..RunOptions::default() });
    let outcome = dacapo_engines::run(&bank, bug.smallest(), &options).expect("can be run");
    let race = race(&bank, &outcome.records, &outcome.violation.expect("it fails")).expect("two decisions meet");
    for (theme, colours) in THEMES {
        let (path, drawn) =
            (root().join(format!("docs/pictures/overdraft-{theme}.svg")), draw(&race, &bug.property, colours));
        if std::env::var_os("DACAPO_UPDATE_README").is_some() {
            fs::write(&path, &drawn).expect("can be written");
        }
        assert_eq!(fs::read_to_string(&path).expect("is there"), drawn, "DACAPO_UPDATE_README=1 draws it anew");
    }
}

fn draw(race: &Race, property: &str, [ink, quiet, fill, arrow, bad]: [&str; 5]) -> String {
    let Race { key, version, before, decisions, why } = race;
    let mut svg = format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 860 356" role="img">
<title>{why}</title>
<style>
text {{ font: 15px system-ui, "Segoe UI", Helvetica, Arial, sans-serif; fill: {ink}; text-anchor: middle; }}
rect {{ fill: {fill}; stroke: {quiet}; }}
.head {{ font-weight: 600; }} .quiet {{ fill: {quiet}; font-size: 13px; }} .bad {{ fill: {bad}; font-weight: 600; }}
.life {{ stroke: {quiet}; stroke-dasharray: 3 5; }} .arrow {{ stroke: {arrow}; stroke-width: 2; marker-end: url(#tip); }}
</style>
<marker id="tip" markerWidth="6" markerHeight="5" refX="5.5" refY="2.5" orient="auto"><path fill="{arrow}" d="M0 0 6 2.5 0 5z"/></marker>
<path stroke="{bad}" stroke-width="3" d="M5 258H855"/>
"#
    );
    let mut put = |element: String| writeln!(svg, "{element}").expect("a text takes it");
    let text =
        |class: &str, x: i32, y: i32, words: &str| format!(r#"<text class="{class}" x="{x}" y="{y}">{words}</text>"#);
    let boxed = |class: &str, x: i32, y: i32, half: i32, words: &str| {
        format!(
            r#"<rect x="{}" y="{}" width="{}" height="32" rx="6"/>{}"#,
            x - half,
            y - 16,
            half * 2,
            text(class, x, y + 5, words)
        )
    };
    let arrow = |from: i32, to: i32, y: i32| format!(r#"<path class="arrow" d="M{from} {y}H{to}"/>"#);
    let [left, log, right] = LANES;
    for (x, name) in [(left, decisions[0].by.as_str()), (log, key.as_str()), (right, decisions[1].by.as_str())] {
        put(format!(r#"<path class="life" d="M{x} 40V250"/>"#));
        put(boxed("head", x, 24, 75, name));
    }
    put(boxed("", log, 80, 90, before.as_deref().expect("the bank has words")));
    for (decision, (x, edge, y, class)) in
        decisions.iter().zip([(left, log - 92, 145, ""), (right, log + 92, 210, "bad")])
    {
        let middle = i32::midpoint(x, edge);
        put(arrow(edge, x, 80) + &text("quiet", middle, 71, &format!("version {version}")));
        put(arrow(x, edge, y) + &text("", middle, y - 9, &decision.what));
        put(boxed(class, log, y, 90, decision.after.as_deref().expect("the bank has words")));
    }
    put(text("bad", log, 284, &format!("{property} is violated")));
    for (y, line) in [316, 339].into_iter().zip(why.split_inclusive(';')) {
        put(text("", log, y, line.trim()));
    }
    svg + "</svg>\n"
}
