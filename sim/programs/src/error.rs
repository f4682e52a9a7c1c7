//! The errors that say why a program cannot be simulated.

use std::{io, path::PathBuf};

/// Why a file cannot be run in a simulation.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// The file does not exist.
    #[error("{0} does not exist; build the program first, or correct the path")]
    Missing(PathBuf),
    /// A name without a slash is a command, as in a shell, and it was not found in `PATH`.
    #[error("there is no command {0} in PATH; write ./{0} for a file in the current directory")]
    NoCommand(String),
    /// The path is a folder or a device.
    #[error("{0} is not a file; name the program in it")]
    NoFile(PathBuf),
    /// The file has no execute permission.
    #[error("{0} is not executable; allow it with `chmod +x {0}`")]
    NotExecutable(PathBuf),
    /// It cannot be read.
    #[error("cannot read {path}: {error}; allow this user to read it")]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// The reason.
        error: io::Error,
    },
    /// Neither a program nor a script.
    #[error("{0} is neither a Linux program nor a script that begins with #!; name the program that runs it")]
    NoProgram(PathBuf),
    /// Its C library is not installed.
    #[error("{path} needs the loader {loader}, which this machine does not have; install it, or link statically")]
    OtherLibrary {
        /// The program.
        path: PathBuf,
        /// The dynamic loader that it needs.
        loader: String,
    },
    /// The program is built for 32 bits.
    #[error("{0} is a 32-bit program; build it for 64 bits")]
    Narrow(PathBuf),
    /// The program is built for another processor.
    #[error("{path} is built for another processor ({machine}); build it for {}", std::env::consts::ARCH)]
    OtherProcessor {
        /// The program.
        path: PathBuf,
        /// The processor that it is built for.
        machine: String,
    },
    /// The script is in a temporary folder, of which each simulated machine has its own.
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
    /// This operating system or processor is not supported.
    #[error(
        "programs are simulated on Linux with glibc on x86-64 and aarch64 only; this program was built for something \
         else"
    )]
    Unsupported,
    /// This executable could not be started again as the fork server.
    #[error("cannot start this program once more, for the simulation: {0}")]
    Start(#[from] io::Error),
    /// The fork server has ended.
    #[error("the simulation's process has ended; its output stands above")]
    Ended,
}
