//! Chooses the frame of a stack that a report points to. Only files and line numbers are used, never the source text.
//!
//! * The chosen frame is in the **handler's own function**. All frames inside it belong to helpers.
//! * A handler is located at the **outermost frame of its registration**; the others are in wrappers such as `on(type, function)`.
//!   But a frame that several registrations share is skipped: it only calls a function that sets the service up.
//! * An inline handler has its frames at or below the line of its registration.
//! * A handler that is defined elsewhere is the outermost function, apart from those that wrappers have put around it.
//! * If the language has dropped the handler's frame, the line of its registration is used instead.

use std::collections::BTreeSet;

use dacapo_core::{
    finding::Source,
    invocation::{Invocation, Stack},
};

/// The files and lines of a stack, the outermost first.
type Path = Vec<(String, u32)>;

/// Reduces each stack to one `Source`, whose outermost `caller` is the chosen frame.
/// Stacks begin with the innermost frame. A run's own `stack` is that of its handler's registration.
pub(crate) fn choose(invocations: &mut [Invocation]) {
    let registrations: BTreeSet<Path> = invocations.iter().map(|run| path_of(&run.stack)).collect();
    for run in invocations {
        run.stack.retain(|source| !is_dropped(source));
        run.stack.truncate(run.stack.len() - setup_frames(&path_of(&run.stack), &registrations));
        let reads = run.reads.iter_mut().map(|read| &mut read.stack);
        for stack in reads.chain(run.emits.iter_mut().map(|emit| &mut emit.stack)) {
            cut_at_handler(stack, &run.stack);
            link(stack);
        }
        if let Some(failure) = &mut run.failure {
            failure.stack.truncate(1);
        }
        link(&mut run.stack);
    }
}

fn path_of(stack: &[Source]) -> Path {
    stack.iter().rev().filter(|source| !is_dropped(source)).map(|source| (source.path.clone(), source.line)).collect()
}

/// The number of outer frames that a registration shares with another registration.
fn setup_frames(own: &Path, all: &BTreeSet<Path>) -> usize {
    let in_common = |other: &Path| own.iter().zip(other).take_while(|(one, other)| one == other).count();
    all.iter().map(in_common).filter(|lines| *lines < own.len()).max().unwrap_or(0)
}

/// Removes the frames outside the handler's own function, by the last three rules at the top of this file.
fn cut_at_handler(stack: &mut Stack, registration: &[Source]) {
    let Some((registered, wrappers)) = registration.split_last() else { return };
    if let Some(handler) = stack.iter().rposition(|source| is_written_at(source, registered)) {
        return stack.truncate(handler + 1);
    }
    for wrapper in wrappers {
        if is_called_by_wrapper(stack, wrapper, registered) {
            stack.pop();
        }
    }
    if stack.last().is_some_and(is_dropped) {
        stack.push(registered.clone());
    }
}

/// Whether `line` may be in the function that starts at `beginning`. It is not if the function names differ.
fn is_written_at(line: &Source, beginning: &Source) -> bool {
    let is_other_function = !line.function.is_empty() && line.function != beginning.function;
    line.path == beginning.path && line.line >= beginning.line && !is_other_function
}

/// Whether the outermost frame of a stack is the one in which a wrapper calls the function that it was given.
fn is_called_by_wrapper(stack: &[Source], wrapper: &Source, registered: &Source) -> bool {
    let [.., called, outermost] = stack else { return false };
    // A function in the same file that sets up only one handler looks like a wrapper, but its handler calls no line below it.
    let may_be_set_up = wrapper.path == registered.path && !is_dropped(called) && !is_written_at(called, outermost);
    is_written_at(outermost, wrapper) && !may_be_set_up
}

/// Turns the stack into a single `Source`, in which each frame points to its caller.
fn link(stack: &mut Stack) {
    let known = stack.drain(..).rev().filter(|source| !is_dropped(source));
    let innermost = known.reduce(|caller, mut called| {
        called.caller = Some(Box::new(caller));
        called
    });
    stack.extend(innermost);
}

/// Whether this stands for frames that the language has dropped.
const fn is_dropped(source: &Source) -> bool {
    source.line == 0
}

#[cfg(test)]
mod tests {
    use dacapo_core::finding::outermost;

    use super::*;

    /// Reads lines like `kit:3 shop:9`. A `?` is a forgotten call.
    fn stack(lines: &str) -> Stack {
        let source = |(path, line): (&str, &str)| Source::new(path, line.parse().unwrap(), "", "");
        lines.split_whitespace().map(|place| place.split_once(':').map_or_default(source)).collect()
    }

    /// The lines of the first handler and of its event. The others are only registered.
    fn chosen(registrations: &[&str], emit: &str) -> String {
        let mut runs = vec![Invocation::default(); registrations.len()];
        for (run, registration) in runs.iter_mut().zip(registrations) {
            run.stack = stack(registration);
        }
        runs[0].add_emit("Paid", "order-1", stack(emit));
        choose(&mut runs);
        format!("{} {}", outermost(&runs[0].stack[0]), outermost(&runs[0].emits[0].stack[0]))
    }

    #[test]
    fn the_line_in_the_handler_is_chosen_between_its_wrappers_and_its_helpers() {
        assert_eq!(
            chosen(&["kit:16 shop:8 shop:30"], "kit:39 kit:50 shop:20 shop:32 shop:9 kit:17"),
            "shop:30 shop:32"
        );
    }

    #[test]
    fn a_handler_that_is_defined_elsewhere_is_found_behind_the_wrapper() {
        assert_eq!(chosen(&["kit:20 shop:67"], "kit:39 shop:59 kit:20"), "shop:67 shop:59");
        assert_eq!(chosen(&["kit:20 shop:67"], "kit:39 refunds:7 kit:20"), "shop:67 refunds:7");
        assert_eq!(chosen(&["shop:3 shop:67"], "shop:2 shop:59 shop:4"), "shop:67 shop:59");
        assert_eq!(chosen(&["shop:67"], "shop:20 shop:10"), "shop:67 shop:10");
    }

    #[test]
    fn a_function_that_sets_up_the_service_is_no_wrapper() {
        let registrations = ["kit:20 routes:5 shop:30 shop:40", "kit:20 routes:9 shop:30 shop:40"];
        assert_eq!(chosen(&registrations, "kit:39 routes:6 kit:20"), "routes:5 routes:6");
        assert!(chosen(&["shop:5 shop:22"], "kit:39 shop:6").ends_with(" shop:6"));
    }

    #[test]
    fn the_registration_stands_for_a_tail_call_of_its_handler() {
        assert_eq!(chosen(&["kit:20 shop:41"], "kit:39 ? kit:20"), "shop:41 shop:41");
        assert_eq!(chosen(&["kit:20 shop:41"], "kit:39 ? shop:44 ?"), "shop:41 shop:44");
    }
}
