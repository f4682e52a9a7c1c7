//! What an installed command takes from a Dockerfile.

use super::{Folder, variables};

/// Variables, directory and notes of a service with these keys. `CONTEXT` stands for the folder.
fn read(folder: &Folder, keys: &str, command: &str) -> [String; 3] {
    let text = format!("services: {{ a: {{ {keys}, x-dacapo: {{ command: {command} }} }} }}");
    let compose = folder.read(&[text.as_bytes()]).unwrap();
    let host = compose.programs()[0].hosts().next().unwrap();
    [variables(&host), host.directory.as_ref().unwrap().display().to_string(), compose.notes().join("\n")]
        .map(|text| text.replace(folder.0.canonicalize().unwrap().to_str().unwrap(), "CONTEXT"))
}

#[test]
fn variables_are_those_of_the_stage_that_is_built_and_of_its_bases() {
    const TEXT: &str = r#"
ARG GLOBAL=g
FROM x AS other
ENV OTHER=1
FROM --platform=$P x AS base
ARG GLOBAL GIVEN=lost
env A=1 \
    # a comment
    B="$GLOBAL ${GIVEN}" C='$A' OWN=lost
RUN <<END
ENV SCRIPT=1
END
FROM base AS wanted
ENV D two  ${NONE:-words}
ENV A=2 E=$A
FROM wanted
ENV LATER=1"#;
    let folder = Folder::of("stages").with(&[("Own", TEXT)]);
    let keys = "build: { dockerfile: Own, target: wanted, args: [GIVEN] }, environment: [OWN=o]";
    assert_eq!(read(&folder, keys, "sh")[0], "A=2 B=g given C=$A D=two  words E=1 OWN=o");
}

#[test]
fn variables_that_only_the_image_can_obey_are_named() {
    let text =
        "FROM x\nCOPY . /code\nENV A=/code/src B=/data/db C=http://db/x D=sqlite:////none/db E=$BASE LD_PRELOAD=a.so";
    let folder = Folder::of("left-out").with(&[("Dockerfile", text), ("src/a", "")]);
    let [variables, _, notes] = read(&folder, "build: ., volumes: [/data]", "sh");
    assert_eq!(variables, "A=CONTEXT/src B=/data/db C=http://db/x");
    assert!(notes.contains("ENV D, E, LD_PRELOAD, which"), "{notes}");
}

#[test]
fn a_working_directory_is_obeyed_where_the_command_finds_its_files_and_else_named() {
    let files = [("Dockerfile", "FROM x\nWORKDIR /code\nCOPY . ."), ("src/run", ""), ("node_modules/a", "")];
    let folder = Folder::of("workdir").with(&files);
    for (keys, command, expected) in [
        ("volumes: ['.:/code']", "sh src/run", "/code"),
        ("volumes: ['./src:/code']", "sh run", "/code"),
        ("working_dir: /code/src", "sh run", "CONTEXT/src"),
        ("working_dir: /code/src", "sh src/run", "CONTEXT"),
        ("volumes: ['./src:/code']", "sh src/run", "CONTEXT"),
        ("volumes: ['.:/code', /code/node_modules]", "sh src/run", "CONTEXT"),
        ("volumes: []", "sh src/run", "CONTEXT"),
    ] {
        let [_, directory, notes] = read(&folder, &format!("build: ., {keys}"), command);
        assert_eq!(
            (&*directory, notes.contains("context, not in")),
            (expected, expected == "CONTEXT"),
            "{keys}: {command}"
        );
    }
}
