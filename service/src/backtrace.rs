//! Finds in a backtrace the source lines of a Rust service that have led to a read or an event.
//!
//! A backtrace has lines only in a build with debug information, and capturing one takes milliseconds. So only the start of
//! a run gets backtraces, which covers all of a shrunk run. Otherwise a stack has the one line that `#[track_caller]` gives.

use std::{
    backtrace::Backtrace,
    panic::Location,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use dacapo_core::{
    finding::Source,
    invocation::{self, FRAMES_MAX, Stack},
};

/// Only the first this many invocations of a run get backtraces.
const INVOCATIONS_MAX: usize = 300;

/// The standard library and dependencies are below folders of these names.
const STANDARD_LIBRARY: [&str; 2] = ["rustc", "rustlib"];
const DEPENDENCIES: [&str; 1] = [".cargo"];

/// Set once a backtrace has shown that the build has no line information.
static LACKS_LINES: AtomicBool = AtomicBool::new(false);

/// Returns the stack of `caller`. `None` for a caller in this crate, such as the Lua host, which records script lines itself.
pub(crate) fn stack_of(caller: &Location<'_>) -> Option<Stack> {
    let (called_at, own_sources) = (Path::new(caller.file()), Path::new(file!()).parent()?);
    if called_at.starts_with(own_sources) {
        return None;
    }
    let innermost = Source::new(caller.file(), caller.line(), "", "");
    if LACKS_LINES.load(Ordering::Relaxed) || invocation::count() >= INVOCATIONS_MAX {
        return Some(vec![innermost]);
    }
    let frames = parse_frames(&Backtrace::force_capture().to_string(), &std::env::current_dir().unwrap_or_default());
    // The standard library has its lines in any build.
    let has_lines = frames.iter().any(|frame| frame.line > 0 && !frame.is_below(&STANDARD_LIBRARY));
    LACKS_LINES.store(!has_lines, Ordering::Relaxed);
    Some(up_to_handler(&frames, &innermost, own_sources).unwrap_or_else(|| vec![innermost]))
}

#[derive(Default)]
struct Frame {
    /// Such as `shop::orders::collect`.
    symbol: String,
    /// It is empty if the frame has no debug information.
    file: PathBuf,
    line: u32,
}

impl Frame {
    fn is_below(&self, folders: &[&str]) -> bool {
        self.file.iter().any(|folder| folders.iter().any(|name| folder == *name))
    }

    /// Returns the function's name, which is empty for a closure.
    fn function(&self) -> &str {
        let name = self.symbol.rsplit("::").next().unwrap_or_default();
        name.split(['<', '{']).next().unwrap_or_default()
    }
}

/// The standard library gives frames only as text: a line like `3: shop::collect`, and below it `at ./src/shop.rs:12:5`.
fn parse_frames(backtrace: &str, directory: &Path) -> Vec<Frame> {
    let mut frames: Vec<Frame> = Vec::new();
    for text in backtrace.lines().map(str::trim) {
        let Some((location, frame)) = text.strip_prefix("at ").zip(frames.last_mut()) else {
            let symbol = text.split_once(": ").map_or(text, |(_, symbol)| symbol);
            frames.push(Frame { symbol: symbol.to_owned(), ..Frame::default() });
            continue;
        };
        if let [_column, line, file] = location.rsplitn(3, ':').collect::<Vec<_>>()[..] {
            frame.file = directory.join(file).components().collect();
            frame.line = line.parse().unwrap_or_default();
        }
    }
    frames
}

/// Returns the application's lines, from `innermost` up to the handler that this crate called. `None` if no frame is in its file.
fn up_to_handler(frames: &[Frame], innermost: &Source, own_sources: &Path) -> Option<Stack> {
    let path = Path::new(&innermost.path);
    let first = frames.iter().position(|frame| frame.file.ends_with(path))?;
    // The compiler names the application's files from the root of its workspace.
    let root = frames[first].file.ancestors().nth(path.components().count());
    let is_of_dacapo = |frame: &Frame| {
        frame.symbol.trim_start_matches('<').starts_with("dacapo_service::")
            || frame.file.ancestors().any(|folder| folder.ends_with(own_sources))
    };
    let mut stack = Vec::new();
    for frame in frames[first..].iter().take_while(|frame| !is_of_dacapo(frame)).take(FRAMES_MAX) {
        if frame.line > 0 && !frame.is_below(&STANDARD_LIBRARY) && !frame.is_below(&DEPENDENCIES) {
            let file = root.and_then(|root| frame.file.strip_prefix(root).ok()).unwrap_or(&frame.file);
            stack.push(Source::new(&file.to_string_lossy(), frame.line, frame.function(), ""));
        }
    }
    Some(stack).filter(|stack| !stack.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    const BACKTRACE: &str = "   0: dacapo_service::typed::step::Step<E,C>::emit
             at /crates/dacapo-service/src/typed/step.rs:70:9
   1: kit::send
             at /project/kit/src/lib.rs:4:10
   2: shop::refund::{{closure}}
             at ./src/lib.rs:20:9
   3: core::iter::traits::iterator::Iterator::for_each
             at /rustc/1234/library/core/src/iter/traits/iterator.rs:827:14
   4: shop::refund
             at ./src/lib.rs:19:11
      <F as RouteFn<E,C,(A,)>>::respond
             at /crates/dacapo-service/src/typed/route.rs:150:17
   5: shop::tests::the_invariants_hold
             at ./src/tests.rs:9:10";

    fn lines(backtrace: &str) -> Option<Vec<String>> {
        let (frames, innermost) =
            (parse_frames(backtrace, Path::new("/project/shop")), Source::new("kit/src/lib.rs", 4, "", ""));
        let stack = up_to_handler(&frames, &innermost, Path::new("/crates/dacapo-service/src"))?;
        Some(stack.iter().map(ToString::to_string).collect())
    }

    #[test]
    fn a_stack_has_the_applications_lines_up_to_its_handler() {
        let expected = ["kit/src/lib.rs:4 in send", "shop/src/lib.rs:20", "shop/src/lib.rs:19 in refund"];
        assert_eq!(lines(BACKTRACE).unwrap(), expected);
    }

    #[test]
    fn a_build_without_debug_information_gives_no_stack() {
        assert_eq!(lines("   0: kit::send\n   1: shop::refund"), None);
    }
}
