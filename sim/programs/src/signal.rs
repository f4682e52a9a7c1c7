//! The signals with which a program can be asked to end.

/// The default signal for asking a program to end.
pub(crate) const TERM: u32 = 15;

/// The signal that ends a program by force.
pub(crate) const KILL: u32 = 9;

/// The names of Linux's signals from number 1 on. They are the same on x86-64 and aarch64.
const NAMES: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE", "ALRM", "TERM",
    "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ", "VTALRM", "PROF", "WINCH", "IO",
    "PWR", "SYS",
];

/// These suspend a process instead of ending it.
const SUSPENDING: [&str; 4] = ["STOP", "TSTP", "TTIN", "TTOU"];

/// Parses a signal such as `INT`, `SIGINT` or `2` into its number. The error says what to use instead.
pub(crate) fn number(text: &str) -> Result<u32, String> {
    let uppercase = text.to_ascii_uppercase();
    let wanted = uppercase.strip_prefix("SIG").unwrap_or(&uppercase);
    let found = (1..).zip(NAMES).find(|(number, name)| *name == wanted || text.parse() == Ok(*number));
    found.filter(|(_, name)| !SUSPENDING.contains(name)).map(|(number, _)| number).ok_or_else(|| {
        format!("{text:?} is no signal that ends a program; use a name such as TERM, INT or QUIT, or its number")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_has_a_name_and_a_number() {
        assert_eq!(["INT", "SIGINT", "sigint", "2"].map(number), [const { Ok(2) }; 4]);
        assert_eq!(["TERM", "KILL", "WINCH"].map(number), [Ok(TERM), Ok(KILL), Ok(28)]);
        for wrong in ["", "SIG", "0", "32", "SIG2", "HALT", "STOP", "19"] {
            assert!(number(wrong).is_err(), "{wrong}");
        }
    }
}
