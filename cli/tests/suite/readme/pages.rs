//! The pages of the documentation: their marked blocks, and the commands that they show.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The root of the repository.
pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace is above").to_owned()
}

/// A page, by its path from the root.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Page(pub(crate) String);

impl Page {
    pub(crate) fn of(path: &str) -> Self {
        Self(path.to_owned())
    }

    /// Every page that tells people what to type.
    pub(crate) fn all() -> Vec<Self> {
        let mut pages = pages_below("docs");
        pages.extend(
            ["README.md", "ARCHITECTURE.md", "examples/seats/README.md", "examples/shop/README.md"].map(str::to_owned),
        );
        pages.sort();
        pages.into_iter().map(Self).collect()
    }

    pub(crate) fn text(&self) -> String {
        fs::read_to_string(root().join(&self.0)).unwrap_or_else(|error| panic!("{}: {error}", self.0))
    }

    /// The lines of the block between two markers, without its fences.
    pub(crate) fn block(&self, name: &str) -> Vec<String> {
        let text = self.text();
        let (_, rest) = text.split_once(&format!("<!-- the {name}:")).unwrap_or_else(|| panic!("{name} is marked"));
        let (_, rest) = rest.split_once("```").expect("a block follows");
        let (block, _) = rest.split_once("```").expect("it ends");
        block.lines().skip(1).map(str::to_owned).collect()
    }

    /// The content of each block in this language.
    pub(crate) fn blocks_in(&self, language: &str) -> Vec<String> {
        let text = self.text();
        let fence = format!("```{language}\n");
        text.split(&fence).skip(1).map(|rest| rest.split_once("```").expect("the block ends").0.to_owned()).collect()
    }

    /// Writes what a command has printed into a block, if that was asked for.
    pub(crate) fn update(&self, name: &str, command: &str, printed: &str) {
        if std::env::var_os("DACAPO_UPDATE_README").is_none() {
            return;
        }
        let text = self.text();
        let (before, rest) = text.split_once(&format!("<!-- the {name}:")).expect("is marked");
        let (marker, rest) = rest.split_once("```").expect("a block follows");
        let (_, after) = rest.split_once("```").expect("it ends");
        let printed = printed.trim().replace(env!("CARGO_BIN_EXE_dacapo"), "dacapo");
        let block = format!("<!-- the {name}:{marker}```console\n$ {command}\n{printed}\n```");
        fs::write(root().join(&self.0), format!("{before}{block}{after}")).expect("can be written");
    }

    /// What stands behind `$ ` in the blocks that show a terminal.
    pub(crate) fn commands(&self) -> Vec<Command> {
        let mut commands = Vec::new();
        let mut in_terminal = false;
        for line in self.text().lines() {
            if let Some(language) = line.strip_prefix("```") {
                in_terminal = !in_terminal && language == "console";
            } else if let Some(line) = line.strip_prefix("$ ").filter(|_| in_terminal) {
                let words = words(line).into_iter().skip_while(|word| word.starts_with("DACAPO_")).collect();
                commands.push(Command { page: self.0.clone(), words });
            }
        }
        commands
    }
}

/// The paths of the pages in a folder and in its subfolders.
fn pages_below(folder: &str) -> Vec<String> {
    let mut pages = Vec::new();
    for entry in fs::read_dir(root().join(folder)).expect("can be read") {
        let entry = entry.expect("can be read");
        let path = format!("{folder}/{}", entry.file_name().to_string_lossy());
        if entry.path().is_dir() {
            pages.extend(pages_below(&path));
        } else if entry.path().extension().is_some_and(|extension| extension == "md") {
            pages.push(path);
        }
    }
    pages
}

/// A command line of a page.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    pub(crate) page: String,
    pub(crate) words: Vec<String>,
}

impl Command {
    /// What the binary gets, if it is the one that is started.
    pub(crate) fn of_dacapo(&self) -> Option<Vec<&str>> {
        let words: Vec<&str> = self.words.iter().map(String::as_str).collect();
        match &words[..] {
            ["dacapo", arguments @ ..] => Some(arguments.to_vec()),
            ["cargo", "run", rest @ ..] => {
                let at = rest.iter().position(|word| *word == "--")?;
                Some(rest[at + 1..].to_vec())
            }
            _ => None,
        }
    }
}

/// A line as a shell splits it, up to a comment, a pipe or the next command.
pub(crate) fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote) = (Vec::new(), None::<String>, None);
    for character in line.chars() {
        match (quote, character) {
            (Some(open), _) if character == open => quote = None,
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, ' ') => words.extend(word.take()),
            (None, '#' | '|' | '&' | ';') if word.is_none() => return words,
            _ => word.get_or_insert_default().push(character),
        }
    }
    words.extend(word);
    words
}

#[test]
fn a_line_is_split_as_a_shell_does() {
    assert_eq!(words("a 'b c' d=\"e f\" # g"), ["a", "b c", "d=e f"]);
    assert_eq!(words("a b#c '' | d"), ["a", "b#c", ""]);
}
