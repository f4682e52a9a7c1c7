//! Maps Go's frames to the checkout. They name files as the compiler saw them: in the checkout, in an image's stage, or trimmed.
//!
//! A binary does not contain its sources, so other evidence must show that it was built from the checkout:
//!
//! * An image has the same file, or the project builds that image. An installed binary is not older than the file.
//! * The line is inside the function that the frame names.
//! * The application's innermost line contains the call that the next frame names.

use std::{
    fs,
    io::Read as _,
    path::{Path, PathBuf},
};

use dacapo_picture::detail::meaning::Frame;

use super::{
    checkout::{Origin, best, files_of_command, real_path},
    code,
    own_files::{OwnFiles, read},
};
use crate::system::HostSpec;

/// Go's linker puts the id of the build into the first page.
const HEAD_BYTES: u64 = 4_096;
const BUILD_ID_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";

pub(super) fn is_go(frame: &Frame) -> bool {
    Path::new(&frame.file).extension().is_some_and(|extension| extension == "go")
}

pub(super) fn file_of(frame: &Frame, host: &HostSpec, files: &mut OwnFiles) -> Origin<String> {
    let (seen, real) = (Path::new(&frame.file), real_path(host, Path::new(&frame.file)));
    let is_in_image = host.root.as_ref().is_some_and(|root| real.starts_with(&root.folder));
    let direct = files.at(&real).filter(|_| seen.is_absolute() && !is_in_image);
    let origin = direct.map_or_else(|| by_package(frame, files), Origin::Own);
    let Origin::Own(file) = &origin else { return origin };
    let binaries: Vec<PathBuf> = files_of_command(host).into_iter().filter(|it| is_built_by_go(it)).collect();
    let is_from_image = |binary: &PathBuf| host.root.as_ref().is_some_and(|root| binary.starts_with(&root.folder));
    let modified = |path: &Path| fs::metadata(path).and_then(|it| it.modified()).ok();
    // The first rule: a program from an image is judged by that image, and any other by the age of its binary.
    let is_current = if host.root.is_some() && binaries.iter().all(is_from_image) {
        read(&real).filter(|_| is_in_image).map_or(host.first_start.is_own_code, |text| *text == *files.text(file))
    } else {
        binaries.last().is_none_or(|binary| modified(binary) >= modified(&files.top.join(file)))
    };
    if is_current { origin } else { Origin::Outdated }
}

/// Returns the name of the declared function around a frame's line, or `None` if the frame names another function.
pub(super) fn function_at(text: &str, frame: &Frame) -> Option<String> {
    let above = text.lines().take(frame.line as usize);
    let declaration = above.filter(|line| line.starts_with("func ") || line.starts_with("var ")).last()?;
    let mut names = frame.function.split(['.', '[', '-']);
    if declaration.starts_with("var ") {
        // Inside a `var`, the frame must be that of a closure, such as `func1`. It has no name.
        return names.any(|name| name.starts_with("func")).then(String::new);
    }
    code::declared_name(declaration).filter(|declared| names.any(|name| name == *declared)).map(str::to_owned)
}

/// Whether a line calls this function.
pub(super) fn calls(line: &str, callee: &Frame) -> bool {
    let name = callee.function.trim_end_matches("[...]").trim_end_matches("-fm").rsplit('.').next();
    code::words(line).any(|word| Some(word) == name)
}

/// Finds the application's file that has the frame's package, and the same path within its module.
fn by_package(frame: &Frame, files: &mut OwnFiles) -> Origin<String> {
    let (seen, mut scored) = (Path::new(&frame.file), Vec::new());
    for file in files.list().iter().filter(|file| Path::new(file).file_name() == seen.file_name()) {
        let (module, inside) = module_of(Path::new(file), &files.top);
        let imported = Path::new(&module).join(inside);
        let package = imported.parent().unwrap_or(&imported).display();
        let has_package = frame.function.starts_with("main.") || frame.function.starts_with(&format!("{package}."));
        if seen == imported {
            scored.push((usize::MAX, file.clone()));
        } else if has_package && (seen.ends_with(inside) || seen.starts_with(".")) {
            let common = seen.iter().rev().zip(file.rsplit('/')).take_while(|(one, other)| one == other);
            scored.push((common.count(), file.clone()));
        }
    }
    if scored.is_empty() { Origin::Library } else { best(scored) }
}

/// The name of a file's module, and its path there.
fn module_of<'a>(file: &'a Path, top: &Path) -> (String, &'a Path) {
    for directory in file.ancestors().skip(1) {
        let text = read(&top.join(directory).join("go.mod")).unwrap_or_default();
        if let Some(name) = text.lines().find_map(|line| line.strip_prefix("module ")?.split_whitespace().next()) {
            return (name.trim_matches('"').to_owned(), file.strip_prefix(directory).unwrap_or(file));
        }
    }
    (String::new(), file.file_name().map_or(file, Path::new))
}

/// Whether a file is a Go binary. The `go` tool itself does not count, since `go run` builds afresh.
fn is_built_by_go(file: &Path) -> bool {
    let mut head = Vec::new();
    let is_read = fs::File::open(file).and_then(|open| open.take(HEAD_BYTES).read_to_end(&mut head)).is_ok();
    is_read && !file.ends_with("go") && head.windows(BUILD_ID_NOTE.len()).any(|bytes| bytes == BUILD_ID_NOTE)
}
