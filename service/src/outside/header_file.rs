//! A file of headers that may change while a service runs.
//!
//! While it is missing, empty or invalid, its last headers hold: it may be in the middle of being written. A pipe is read
//! once. No error shows a line, which may hold a secret.

use std::{fs, io, path::PathBuf};

use dacapo_core::text_file;

use super::call::header;

pub(super) type Headers = Vec<(String, String)>;

pub(super) struct HeaderFile {
    path: PathBuf,
    is_regular: bool,
    last: Headers,
    has_warned: bool,
}

impl HeaderFile {
    pub(super) fn open(path: PathBuf) -> io::Result<Self> {
        let mut file = Self { is_regular: path.is_file(), path, last: Vec::new(), has_warned: false };
        file.last = file.read()?;
        Ok(file)
    }

    pub(super) fn current(&mut self) -> Headers {
        if self.is_regular {
            match self.read() {
                Ok(headers) => (self.last, self.has_warned) = (headers, false),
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
        self.last.clone()
    }

    fn read(&self) -> io::Result<Headers> {
        let bytes = fs::read(&self.path)?;
        let text = text_file::decode(&bytes).map_err(|error| io::Error::other(error.to_string()))?;
        let headers = parse(&text)?;
        if headers.is_empty() && !self.last.is_empty() {
            return Err(io::Error::other("it is empty"));
        }
        Ok(headers)
    }
}

fn parse(text: &str) -> io::Result<Headers> {
    let mut headers = Vec::new();
    for (number, line) in (1..).zip(text.split(['\n', '\r']).map(str::trim)) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let Some((name, value)) = line.split_once(':') else {
            return Err(io::Error::other(format!("line {number} is no header; write Name: value")));
        };
        if has_comment(value) {
            let why = format!("line {number} has a comment behind its value; give that a line of its own, behind #");
            return Err(io::Error::other(why));
        }
        header(name.trim(), value.trim()).map_err(io::Error::other)?;
        headers.push((name.trim().to_owned(), value.trim().to_owned()));
    }
    Ok(headers)
}

/// Whether a later word outside of quotes begins like a comment. To send it or to cut it off would both be a guess.
fn has_comment(value: &str) -> bool {
    let unquoted: Vec<&str> = value.split('"').step_by(2).collect();
    unquoted.join("\"").split_whitespace().skip(1).any(|word| word.starts_with('#') || word == "//")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<Vec<String>, String> {
        let headers = parse(text).map_err(|error| error.to_string())?;
        Ok(headers.into_iter().map(|(_, value)| value).collect())
    }

    #[test]
    fn every_kind_of_line_end_gives_the_same_headers() {
        for end in ["\n", "\r\n", "\r"] {
            assert_eq!(read(&["# live", "A: 1", "", "B: 2", ""].join(end)).unwrap(), ["1", "2"]);
        }
    }

    #[test]
    fn a_comment_behind_a_value_is_refused_without_showing_the_line() {
        for value in ["sesame # live", "sesame\t#live", "sesame // live", "\"sesame\" # live"] {
            let error = read(&format!("A: 1\nB: {value}")).unwrap_err();
            assert!(error.starts_with("line 2 has a comment") && !error.contains("sesame"), "{error}");
        }
        for value in ["#fff", "a#b", "see https://a/#b", "realm=\"shop #2\"", "Basic //8="] {
            assert_eq!(read(&format!("A: {value}")).unwrap(), [value]);
        }
    }
}
