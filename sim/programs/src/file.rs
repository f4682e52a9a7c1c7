//! Checks, before anything starts, whether a file can be run, and finds its interpreter if it is a script.

use std::{
    fs::File,
    io::{self, BufRead as _, BufReader, Read as _},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
};

use object::{
    Endianness, ReadCache,
    elf::{EM_AARCH64, EM_X86_64, FileHeader64, Machine},
    read::elf::{FileHeader as _, ProgramHeader as _},
};

pub(crate) use crate::error::FileError;

/// The longest first line of a script that the system reads.
const FIRST_LINE_MAX: u64 = 255;

/// The longest chain of scripts that are interpreters of scripts, as in Linux.
const SCRIPTS_MAX: usize = 4;

/// Each simulated machine has these folders for itself, and they are empty at first.
const TEMP_FOLDERS: [&str; 4] = ["/tmp", "/var/tmp", "/dev/shm", "/run"];

/// A program that can be started: its file, and the arguments that come before those of the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Start {
    pub(crate) path: PathBuf,
    pub(crate) arguments: Vec<String>,
}

/// Returns what to start for a file: the file itself, or the interpreter that its first line names. The command of an
/// `env` line is looked up here, since a simulated program has no `PATH`.
pub(crate) fn start(file: &Path) -> Result<Start, FileError> {
    let first = locate(file)?;
    let (mut path, mut arguments) = (first.clone(), Vec::new());
    for _ in 0..=SCRIPTS_MAX {
        let Some((interpreter, before)) = interpreter(&path)? else {
            check_elf(&path)?;
            return Ok(Start { path, arguments });
        };
        if is_hidden(&path, &std::env::current_dir().unwrap_or_default()) {
            return Err(FileError::Hidden(path));
        }
        arguments = before.into_iter().chain([path.to_string_lossy().into_owned()]).chain(arguments).collect();
        path = locate(Path::new(&interpreter))?;
    }
    Err(FileError::Wrapped { script: first, interpreter: path })
}

/// Whether simulated machines cannot see a file: it is in a temporary folder, and outside the run's working directory `start`.
/// A file is visible if it lies below the same entry of that temporary folder as `start`.
pub(crate) fn is_hidden(path: &Path, start: &Path) -> bool {
    // The first component of `path` below `folder`.
    let top_entry = |path: &Path, folder| path.strip_prefix(folder).ok()?.iter().next().map(ToOwned::to_owned);
    let is_elsewhere = |folder| top_entry(path, folder).is_some_and(|found| Some(found) != top_entry(start, folder));
    TEMP_FOLDERS.into_iter().any(is_elsewhere) && !path.starts_with(start)
}

/// Whether a folder is one of those that each simulated machine has for itself.
pub(crate) fn is_temporary(folder: &Path) -> bool {
    TEMP_FOLDERS.iter().any(|temporary| folder == Path::new(temporary))
}

/// The absolute path of a file, or of a command.
fn locate(file: &Path) -> Result<PathBuf, FileError> {
    let name = file.to_string_lossy();
    if !name.contains('/') {
        let folders = std::env::var_os("PATH").unwrap_or_default();
        let found = std::env::split_paths(&folders).map(|folder| folder.join(file)).find(|path| path.is_file());
        return found.ok_or_else(|| FileError::NoCommand(name.into_owned()));
    }
    // The path must be absolute, since the simulation starts the program from another directory.
    Ok(std::path::absolute(file).unwrap_or_else(|_| file.to_owned()))
}

/// Returns the interpreter and arguments from the `#!` line of a script, or `None` if the file is not a script.
fn interpreter(path: &Path) -> Result<Option<(String, Vec<String>)>, FileError> {
    let metadata = path.metadata().map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => FileError::Missing(path.to_owned()),
        _ => FileError::Unreadable { path: path.to_owned(), error },
    })?;
    if !metadata.is_file() {
        return Err(FileError::NoFile(path.to_owned()));
    }
    if metadata.permissions().mode() & 0o111 == 0 {
        return Err(FileError::NotExecutable(path.to_owned()));
    }
    let mut line = Vec::new();
    let read = |file: File| BufReader::new(file.take(FIRST_LINE_MAX)).read_until(b'\n', &mut line);
    File::open(path).and_then(read).map_err(|error| FileError::Unreadable { path: path.to_owned(), error })?;
    let Some(line) = line.strip_prefix(b"#!") else { return Ok(None) };
    let line = String::from_utf8_lossy(line);
    let (interpreter, argument) = line.trim().split_once([' ', '\t']).unwrap_or((line.trim(), ""));
    // Linux passes the rest of the line as one argument. After `env`, it is split into words, as `-S` asks for.
    if !interpreter.ends_with("/env") {
        let argument = Some(argument.trim()).filter(|argument| !argument.is_empty());
        return Ok(Some((interpreter.to_owned(), argument.map(str::to_owned).into_iter().collect())));
    }
    let mut words = argument.split_whitespace().filter(|word| *word != "-S").map(str::to_owned);
    Ok(words.next().map(|command| (command, words.collect())))
}

/// Checks that the preload library can load this ELF program.
fn check_elf(path: &Path) -> Result<(), FileError> {
    let unreadable = |error| FileError::Unreadable { path: path.to_owned(), error };
    let file = File::open(path).map_err(unreadable)?;
    let data = ReadCache::new(file);
    let no_program = |_| FileError::NoProgram(path.to_owned());
    let header = match object::FileKind::parse(&data).map_err(no_program)? {
        object::FileKind::Elf64 => FileHeader64::<Endianness>::parse(&data).map_err(no_program)?,
        object::FileKind::Elf32 => return Err(FileError::Narrow(path.to_owned())),
        _ => return Err(FileError::NoProgram(path.to_owned())),
    };
    let endian = header.endian().map_err(no_program)?;
    let machine = header.e_machine(endian);
    if machine != OWN_MACHINE {
        return Err(FileError::OtherProcessor { path: path.to_owned(), machine: machine_name(machine) });
    }
    let segments = header.program_headers(endian, &data).map_err(no_program)?;
    for segment in segments {
        if let Some(loader) = segment.interpreter(endian, &data).map_err(no_program)? {
            let loader = String::from_utf8_lossy(loader).into_owned();
            if !Path::new(&loader).is_file() {
                return Err(FileError::OtherLibrary { path: path.to_owned(), loader });
            }
        }
    }
    if segments.is_empty() { Err(FileError::NoProgram(path.to_owned())) } else { Ok(()) }
}

/// The processor that this was compiled for.
const OWN_MACHINE: Machine = if cfg!(target_arch = "aarch64") { EM_AARCH64 } else { EM_X86_64 };

fn machine_name(machine: Machine) -> String {
    match machine {
        EM_X86_64 => "x86_64".to_owned(),
        EM_AARCH64 => "aarch64".to_owned(),
        other => format!("number {} in the ELF header", other.0),
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::OpenOptionsExt as _};

    use super::*;

    /// A file that exists for the length of a test.
    struct Made(PathBuf);

    impl Made {
        fn new(name: &str, mode: u32, content: &[u8]) -> Self {
            let own = std::env::current_exe().expect("it runs");
            let path = own.with_file_name(format!("dacapo-file-{}-{name}", std::process::id()));
            let mut options = fs::OpenOptions::new();
            let mut file = options.write(true).create(true).truncate(true).mode(mode).open(&path).expect("can be made");
            io::Write::write_all(&mut file, content).expect("can be written");
            Self(path)
        }
    }

    impl Drop for Made {
        fn drop(&mut self) {
            let _ = fs::remove_file(&self.0);
        }
    }

    /// The beginning of a program for 64 bits, without anything in it.
    fn header(class: u8, machine: u16) -> Vec<u8> {
        let mut bytes = vec![0; 64];
        bytes[..7].copy_from_slice(&[0x7f, b'E', b'L', b'F', class, 1, 1]);
        bytes[16] = 2;
        bytes[18..20].copy_from_slice(&machine.to_le_bytes());
        bytes[20] = 1;
        bytes
    }

    fn refusal(name: &str, mode: u32, content: &[u8]) -> String {
        let made = Made::new(name, mode, content);
        let error = start(&made.0).expect_err("it is refused").to_string();
        assert!(error.contains(&*made.0.to_string_lossy()), "the file is named: {error}");
        error
    }

    #[test]
    fn this_test_can_be_run_and_is_its_own_start() {
        let own = std::env::current_exe().expect("it runs");
        assert_eq!(start(&own).expect("it can be run"), Start { path: own, arguments: Vec::new() });
    }

    #[test]
    fn what_cannot_be_run_is_refused_with_what_to_do() {
        assert!(refusal("plain", 0o644, b"#!/bin/sh\n").contains("chmod +x"));
        assert!(refusal("text", 0o755, b"hello").contains("name the program that runs it"));
        assert!(refusal("empty", 0o755, &header(2, OWN_MACHINE.0)).contains("neither a Linux program"));
        assert!(refusal("narrow", 0o755, &header(1, 3)).contains("32-bit"));
        assert!(refusal("other", 0o755, &header(2, 243)).contains("another processor"));
        let missing = start(Path::new("./nowhere/shop")).expect_err("it is not there").to_string();
        assert!(missing.contains("/nowhere/shop does not exist"), "{missing}");
        let command = start(Path::new("no-such-command")).expect_err("it is not there").to_string();
        assert!(command.contains("./no-such-command"), "{command}");
    }

    #[test]
    fn temporary_files_are_hidden_but_for_those_of_the_run() {
        let hidden = |path, start| is_hidden(Path::new(path), Path::new(start));
        assert!(hidden("/run/other/notes.py", "/home/me/work"));
        assert!(hidden("/run/other/notes.py", "/run/clone/shop"));
        assert!(!hidden("/run/clone/target/notes.py", "/run/clone/shop"));
        assert!(!hidden("/run/notes.py", "/run"));
        assert!(!hidden("/home/me/notes.py", "/run/clone"));
    }

    #[test]
    fn a_script_is_started_by_what_its_first_line_names() {
        let direct = Made::new("direct", 0o755, b"#!/bin/sh -e\n");
        let through_env = Made::new("env", 0o755, b"#!/usr/bin/env -S sh -e\n");
        for script in [direct, through_env] {
            let Start { path, arguments } = start(&script.0).expect("it can be run");
            assert!(path.ends_with("sh"), "{}", path.display());
            assert_eq!(arguments, ["-e", &*script.0.to_string_lossy()]);
        }
    }
}
