//! Hashes a record of programs independently of the project's directory, which appears in tracebacks, logs and lost files.

use std::hash::{Hash, Hasher};

use dacapo_core::trace::{InProgram, Record, What};

pub(super) struct PortableRecord<'a> {
    pub(super) record: &'a Record,
    pub(super) directory: &'a str,
}

impl Hash for PortableRecord<'_> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let hasher = &mut PortableHasher { hasher, directory: self.directory };
        let Record { step, at, node, what } = self.record;
        match what {
            // How many bytes are lost does not count. Python's bytecode holds its source's path, and PostgreSQL's caches
            // hold addresses, which move with the user's variables.
            What::Program(InProgram::Lost { file, .. }) => {
                // Python writes bytecode to a temporary file, whose name ends with an address.
                let (file, _address) = file.split_once(".pyc.").unwrap_or((file, ""));
                (step, at, node, file).hash(hasher);
            }
            _ => self.record.hash(hasher),
        }
    }
}

/// Passes each text on with the directory replaced by `.`.
struct PortableHasher<'a> {
    hasher: &'a mut dyn Hasher,
    directory: &'a str,
}

impl Hasher for PortableHasher<'_> {
    fn write(&mut self, bytes: &[u8]) {
        match str::from_utf8(bytes) {
            // The root directory, `/`, is not replaced.
            Ok(text) if self.directory.len() > 1 && text.contains(self.directory) => {
                self.hasher.write(with_dots(text, self.directory).as_bytes());
            }
            _ => self.hasher.write(bytes),
        }
    }

    fn finish(&self) -> u64 {
        self.hasher.finish()
    }
}

/// Replaces the directory with `.`. Only whole paths match, so `/app` is found neither in `/apples` nor in `/srv/app`.
fn with_dots(text: &str, directory: &str) -> String {
    let is_in_name = |letter: char| letter.is_alphanumeric() || "._-".contains(letter);
    let (mut shortened, mut copied) = (String::new(), 0);
    for (start, _) in text.match_indices(directory) {
        let end = start + directory.len();
        // Dots after the path may end a sentence, so they continue the name only if more of a name follows.
        if !text[..start].ends_with(is_in_name) && !text[end..].trim_start_matches('.').starts_with(is_in_name) {
            shortened.extend([&text[copied..start], "."]);
            copied = end;
        }
    }
    shortened + &text[copied..]
}

#[cfg(test)]
mod tests {
    use dacapo_core::{NodeName, Timestamp, digest::digest_of};

    use super::*;

    fn digest(directory: &str, text: &str) -> u64 {
        let what = What::Said { text: text.to_owned() };
        let record = Record { step: 1, at: Timestamp(0), node: NodeName::of("app-0"), what };
        digest_of(0, &PortableRecord { record: &record, directory })
    }

    #[test]
    fn all_of_a_line_counts_but_the_directory() {
        let here = digest("/srv/shop", "File /srv/shop/app.py, line 3");
        assert_eq!(here, digest("/opt/ci/7/shop", "File /opt/ci/7/shop/app.py, line 3"));
        assert_ne!(here, digest("/srv/shop", "File /srv/shop/app.py, line 4"));
        assert_eq!(with_dots("/app/app.py /apples /srv/app in /app.", "/app"), "./app.py /apples /srv/app in ..");
    }
}
