//! Why programs cannot be simulated.

use std::{io, path::PathBuf};

/// Why a file cannot be run in a simulation.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// There is none.
    #[error("{0} does not exist; build the program first, or correct the path")]
    Missing(PathBuf),
    /// A name without a slash is a command, as in a shell.
    #[error("there is no command {0} in PATH; write ./{0} for a file in the current directory")]
    NoCommand(String),
    /// A folder, a device.
    #[error("{0} is not a file; name the program in it")]
    NoFile(PathBuf),
    /// Nobody may run it.
    #[error("{0} is not executable; allow it with `chmod +x {0}`")]
    NotExecutable(PathBuf),
    /// It cannot be read.
    #[error("cannot read {path}: {error}; allow this user to read it")]
    Unreadable {
        /// Which.
        path: PathBuf,
        /// Why.
        error: io::Error,
    },
    /// Not returned any more: such a program runs, without those rights.
    #[error("{0} runs with the rights of its owner (setuid), so no library can be loaded into it; use a copy without")]
    OtherRights(PathBuf),
    /// Neither a program nor a script.
    #[error("{0} is neither a Linux program nor a script that begins with #!; name the program that runs it")]
    NoProgram(PathBuf),
    /// Not returned any more: static programs run.
    #[error("{0} is linked statically; link it dynamically")]
    Static(PathBuf),
    /// Its C library is not installed.
    #[error("{path} needs the loader {loader}, which this machine does not have; install it, or link statically")]
    OtherLibrary {
        /// Which.
        path: PathBuf,
        /// What loads it.
        loader: String,
    },
    /// For 32 bits.
    #[error("{0} is a 32-bit program; build it for 64 bits")]
    Narrow(PathBuf),
    /// For another processor.
    #[error("{path} is built for another processor ({machine}); build it for {}", std::env::consts::ARCH)]
    OtherProcessor {
        /// Which.
        path: PathBuf,
        /// The one that it is for.
        machine: String,
    },
    /// A script in a folder that simulated machines have for themselves.
    #[error(
        "{0} cannot be read on a simulated machine, whose temporary directories are its own; start the run in \
         the directory of the script, or move it elsewhere"
    )]
    Hidden(PathBuf),
    /// The interpreter of a script is a script, and so on, more often than Linux allows.
    #[error(
        "{script} is run by one script after another, up to {interpreter}; name a program: /path/to/program {script}"
    )]
    Wrapped {
        /// The script.
        script: PathBuf,
        /// Its interpreter.
        interpreter: PathBuf,
    },
}

/// Why the fork server, the process in which runs are made, cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ForkServerError {
    /// Not on this system.
    #[error(
        "programs are simulated on Linux with glibc on x86-64 and aarch64 only; this program was built for something \
         else"
    )]
    Unsupported,
    /// The program could not be started once more.
    #[error("cannot start this program once more, for the simulation: {0}")]
    Start(#[from] io::Error),
    /// It has ended.
    #[error("the simulation's process has ended; its output stands above")]
    Ended,
}
