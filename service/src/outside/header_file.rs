//! Reads request headers from a file that may change while a service runs.
//!
//! While the file is missing, empty or invalid, its last headers stay in use: it may be in the middle of being written. A pipe
//! is read only once. No error or warning quotes a line, since it may hold a secret.

use std::{fs, io, path::PathBuf};

use dacapo_core::text_file;

use super::call::parse_header;

pub(super) type Headers = Vec<(String, String)>;

pub(super) struct HeaderFile {
    path: PathBuf,
    is_regular_file: bool,
    last_valid: Headers,
    has_warned: bool,
}

#[derive(Default)]
struct Content {
    headers: Headers,
    /// The numbers of the lines whose values seem to end in a comment.
    suspect_lines: Vec<usize>,
}

impl HeaderFile {
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let mut file = Self { is_regular_file: path.is_file(), path, last_valid: Vec::new(), has_warned: false };
        file.last_valid = file.read()?;
        Ok(file)
    }

    pub(super) fn current(&mut self) -> Headers {
        if self.is_regular_file {
            match self.read() {
                Ok(headers) => (self.last_valid, self.has_warned) = (headers, false),
                Err(_) if self.has_warned => {}
                Err(error) => {
                    self.has_warned = true;
                    tracing::warn!(
                        "calls keep their former headers, since {} cannot be used: {error}",
                        self.path.display()
                    );
                }
            }
        }
        self.last_valid.clone()
    }

    fn read(&self) -> io::Result<Headers> {
        let bytes = fs::read(&self.path)?;
        let text = text_file::decode(&bytes).map_err(|error| io::Error::other(error.to_string()))?;
        let Content { headers, suspect_lines } = parse(&text)?;
        if headers.is_empty() && !self.last_valid.is_empty() {
            return Err(io::Error::other("it is empty"));
        }
        if headers != self.last_valid {
            for number in suspect_lines {
                tracing::warn!(
                    "line {number} of {} seems to end in a comment, which is sent as a part of the value; if it is \
                     one, give it a line of its own, behind #",
                    self.path.display()
                );
            }
        }
        Ok(headers)
    }
}

fn parse(text: &str) -> io::Result<Content> {
    let mut content = Content::default();
    for (number, line) in (1..).zip(text.split(['\n', '\r']).map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((name, value)) = line.split_once(':') else {
            return Err(io::Error::other(format!("line {number} is no header; write Name: value")));
        };
        if has_comment(value) {
            content.suspect_lines.push(number);
        }
        parse_header(name.trim(), value.trim()).map_err(io::Error::other)?;
        content.headers.push((name.trim().to_owned(), value.trim().to_owned()));
    }
    Ok(content)
}

/// Whether an unquoted word after the first looks like the start of a comment. HTTP allows that in a value, as in `Shop #5`.
fn has_comment(value: &str) -> bool {
    let unquoted: Vec<&str> = value.split('"').step_by(2).collect();
    unquoted.join("\"").split_whitespace().skip(1).any(|word| word.starts_with('#') || word == "//")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<String>, String> {
        let headers = parse(text).map_err(|error| error.to_string())?.headers;
        Ok(headers.into_iter().map(|(_, value)| value).collect())
    }

    #[test]
    fn every_kind_of_line_end_gives_the_same_headers() {
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(read(&["# live", "A: 1", "", "B: 2", ""].join(end)).unwrap(), ["1", "2"]);
        }
    }

    #[test]
    fn a_value_that_seems_to_end_in_a_comment_stays_whole_and_is_noted() {
        for value in ["Shop #5", "sesame # live", "sesame\t#live", "sesame // live", "\"sesame\" # live"] {
            let text = format!("A: 1\nB: {value}");
            assert_eq!(read(&text).unwrap(), ["1", value]);
            assert_eq!(parse(&text).unwrap().suspect_lines, [2]);
        }
        for value in ["#fff", "a#b", "see https://a/#b", "realm=\"shop #2\"", "Basic //8="] {
            assert_eq!(read(&format!("A: {value}")).unwrap(), [value]);
            assert!(parse(&format!("A: {value}")).unwrap().suspect_lines.is_empty());
        }
    }
}
