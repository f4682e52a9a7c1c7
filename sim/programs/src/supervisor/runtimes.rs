//! Recognises the lines with which language runtimes report that a program has failed. Most of these lines count only if the
//! program then exits with an error, since any program may log such words.

use dacapo_picture::words::clipped;

use super::SECOND_NS;

/// A line explains the exit of a program only if the exit follows within this time.
const EXITS_WITHIN_NS: u64 = 5 * SECOND_NS;

/// The stack of a goroutine follows its error within this many lines.
const STACK_WITHIN_LINES: u32 = 8;

const LINE_CHARS_MAX: usize = 200;

/// The errors that Go's runtime raises itself. A `panic` of the program's own counts as `Failure::Exception`.
const GO_ERRORS: [&str; 7] = [
    "runtime error: ",
    "assignment to entry in nil map",
    "interface conversion: ",
    "send on closed channel",
    "close of closed channel",
    "close of nil channel",
    "fatal error: ",
];

/// Fatal errors of the JVM, Node, Python, Ruby, Erlang, PHP and the sanitizers.
const FATAL: [&str; 10] = [
    "# A fatal error has been detected by the Java Runtime",
    "java.lang.OutOfMemoryError",
    "java.lang.StackOverflowError",
    "JavaScript heap out of memory",
    "Fatal Python error: ",
    ": [BUG] ",
    "No live threads left. Deadlock?",
    "_alloc: Cannot allocate ",
    "Allowed memory size of ",
    "ERROR: AddressSanitizer: ",
];

/// Failed assertions of Python, Node, the JVM, Ruby, Go, Rust, Lua, C, and their usual test libraries.
const ASSERTIONS: [&str; 12] = [
    "AssertionError",
    "AssertionFailedError",
    "E       assert ",
    "expect(received)",
    "Minitest::Assertion",
    "ExpectationNotMetError",
    "--- FAIL: ",
    "assertion failed",
    "assertion `left ",
    "Assertion failed",
    ": Assertion `",
    "Xunit.Sdk.",
];

/// Assertions that count even in an indented line. Other indented lines are source code in a traceback.
const INDENTED_ASSERTIONS: [&str; 3] = ["AssertionError", "expect(received)", "code: 'ERR_ASSERTION'"];

/// Prefixes of the lines of test runners, which report a failure only after later tests have run.
const RUNNERS: [&str; 10] = [
    "FAILED ",
    "FAIL: ",
    "FAIL ",
    "--- FAIL: ",
    "not ok ",
    "✖ ",
    "Failures:",
    "Failures (",
    "Tests run: ",
    "1) Failure:",
];

/// Prefixes of the first line in the report of an uncaught exception, or for Node and Bun of its last line.
const EXCEPTIONS: [&str; 9] = [
    "Traceback (most recent call last):",
    "Exception in thread ",
    "Node.js v",
    "Bun v",
    "error: Uncaught",
    "panic: ",
    "PHP Fatal error:",
    "Unhandled exception.",
    "\tfrom ",
];

/// Why a program has failed. A later variant is more informative than an earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Failure {
    Exception,
    Assertion,
    /// The runtime itself has given up.
    Fatal,
    /// A thread of Rust has panicked.
    Panic,
}

/// Scans the output of one incarnation for failures.
#[derive(Debug, Default)]
pub(super) struct FailureScanner {
    /// The latest failure, with its time and its line.
    last: Option<(Failure, u64, String)>,
    /// An error of Go, and the number of lines within which its stack may still follow.
    go_error: Option<(String, u32)>,
    /// The report of a thread's uncaught exception has begun, and the line with the exception has not come yet.
    in_thread_report: bool,
    pub(super) is_test_runner: bool,
}

impl FailureScanner {
    /// Scans a line. Returns a failure that counts even if the program continues, because it has ended a thread or a request.
    pub(super) fn scan_line(&mut self, now_ns: u64, line: &str) -> Option<(Failure, String)> {
        let has = |words: &[&str]| words.iter().any(|word| line.contains(word));
        let begins = |words: &[&str]| words.iter().any(|word| line.trim_start().starts_with(word));
        self.is_test_runner |= begins(&RUNNERS) || has(&["= FAILURES =", "= ERRORS =", " passing ("]);
        let shown = || clipped(line.trim(), LINE_CHARS_MAX);
        if line.starts_with("thread '") && line.contains(" panicked at ") {
            return Some((Failure::Panic, line.to_owned()));
        }
        if has(&GO_ERRORS) {
            self.go_error = Some((shown(), STACK_WITHIN_LINES));
        }
        if let Some((error, lines @ 1..)) = self.go_error.take() {
            let is_goroutine_head = line.contains("goroutine ") && line.contains("]:");
            if is_goroutine_head || has(&["runtime stack:", "runtime/panic.go"]) {
                return Some((Failure::Fatal, error));
            }
            self.go_error = Some((error, lines - 1));
        }
        // Python also calls it fatal if it cannot read its own files at the start.
        let failure = if has(&FATAL) && !line.contains("error: init_") {
            Some(Failure::Fatal)
        } else if (has(&ASSERTIONS) && !line.starts_with("    ")) || begins(&INDENTED_ASSERTIONS) {
            Some(Failure::Assertion)
        } else {
            EXCEPTIONS.iter().any(|begin| line.starts_with(begin)).then_some(Failure::Exception)
        };
        let in_thread_report = self.in_thread_report || line.starts_with("Exception in thread ");
        // The report goes on after its heading and its indented frames. Any other line is the exception.
        self.in_thread_report = in_thread_report && (line.starts_with("  ") || line.ends_with(':'));
        let failure = failure?;
        // A recent failure is kept if it is more informative than this one.
        if self.cause(now_ns).is_none_or(|(known, _)| known <= failure) {
            self.last = Some((failure, now_ns, shown()));
        }
        (in_thread_report && failure == Failure::Assertion).then(|| (failure, shown()))
    }

    /// Why the program has failed, if it exits with an error at `now_ns`.
    pub(super) fn cause(&self, now_ns: u64) -> Option<(Failure, String)> {
        self.last.clone().filter(|(_, at_ns, _)| now_ns <= at_ns + EXITS_WITHIN_NS).map(|(kind, _, line)| (kind, line))
    }
}

#[cfg(test)]
mod tests {
    use super::{
        Failure::{Assertion, Exception, Fatal},
        *,
    };

    #[test]
    fn a_failure_counts_at_once_only_with_the_whole_report_of_its_runtime() {
        let python = "Traceback (most recent call last):\n  File \"a.py\", line 3\n    raise AssertionError(x)\n";
        for (output, at_once, at_exit) in [
            ("fatal error: concurrent map writes\ngoroutine 7 [running]:", Some(Fatal), None),
            ("http: panic serving a: runtime error: index out of range\ngoroutine 9 [running]:", Some(Fatal), None),
            ("panic: dial tcp: refused\ngoroutine 1 [running]:", None, Some(Exception)),
            ("got the note 'runtime error: none'\nfatal error: no such user", None, None),
            ("Exception in thread \"main\" java.lang.OutOfMemoryError: heap", None, Some(Fatal)),
            ("AssertionError [ERR_ASSERTION]: 1 == 2\n    at a.js:3\nNode.js v20", None, Some(Assertion)),
            ("  1 failing\n      AssertionError: 1 == 2", None, Some(Assertion)),
            (&format!("{python}AssertionError: 3"), None, Some(Assertion)),
            (&format!("{python}NameError: x"), None, Some(Exception)),
            (&format!("Exception in thread Thread-1:\n{python}AssertionError"), Some(Assertion), Some(Assertion)),
            (&format!("Exception in thread Thread-1:\n{python}OSError\nsaw an AssertionError"), None, Some(Assertion)),
        ] {
            let mut signs = FailureScanner::default();
            let seen = output.lines().find_map(|line| signs.scan_line(0, line));
            assert_eq!((seen.map(|it| it.0), signs.cause(0).map(|it| it.0)), (at_once, at_exit), "{output}");
            assert_eq!(signs.cause(60 * SECOND_NS), None);
        }
    }
}
