//! Reads the mails that a client sends by SMTP. MIME boundaries, encodings, dates and message ids are left out.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use dacapo_core::digest::digest_of;
use serde::Serialize;

/// The rest of a longer mail or line is not read.
const MAIL_BYTES_MAX: usize = 8 << 20;

/// Parts that are nested more deeply stay as they are.
const DEPTH_MAX: usize = 8;

#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct Mail {
    from: String,
    to: Vec<String>,
    subject: String,
    /// All text parts, and one line for each other part.
    text: String,
}

/// How far a mail has got.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Its content begins.
    Begun,
    Sent(Mail),
    /// The code and the text of the server's reply to it.
    Answered(u16, String),
}

/// The state of one connection. `way` is the direction, and 0 is from the client.
#[derive(Default)]
pub(crate) struct Smtp {
    lines: [Vec<u8>; 2],
    mail: Mail,
    /// The content so far, from when the server has asked for it until the line with only a dot.
    content: Option<Vec<u8>>,
    awaits_reply: bool,
    /// Whether the client has switched to TLS or to chunks (`BDAT`), which cannot be read.
    pub(crate) is_foreign: bool,
}

impl Smtp {
    pub(crate) fn feed(&mut self, way: usize, bytes: &[u8]) -> Vec<Progress> {
        let mut progress = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let awaits_first_byte = self.lines[0].is_empty() && self.content.as_ref().is_some_and(Vec::is_empty);
            if way == 0 && awaits_first_byte {
                progress.push(Progress::Begun);
            }
            if self.lines[way].len() < MAIL_BYTES_MAX {
                self.lines[way].extend_from_slice(piece);
            }
            if piece.ends_with(b"\n") {
                let line = std::mem::take(&mut self.lines[way]);
                progress.extend(if way == 0 { self.client_line(&line) } else { self.server_line(&line) });
            }
        }
        progress
    }

    fn client_line(&mut self, line: &[u8]) -> Option<Progress> {
        if let Some(content) = self.content.take_if(|_| line.trim_ascii_end() == b".") {
            let content = String::from_utf8_lossy(&content).replace("\r\n", "\n");
            let (whole, mut mail) = (MimePart::parse(&content), std::mem::take(&mut self.mail));
            (mail.subject, mail.text) = (decoded_words(whole.header("subject")), whole.text(0));
            self.awaits_reply = true;
            return Some(Progress::Sent(mail));
        }
        if let Some(content) = &mut self.content {
            if content.len() < MAIL_BYTES_MAX {
                content.extend_from_slice(line.strip_prefix(b".").unwrap_or(line));
            }
            return None;
        }
        let line = String::from_utf8_lossy(line);
        let address = || Some(line.split_once(':')?.1.split_whitespace().next()?.trim_matches(['<', '>']).to_owned());
        match line.split_whitespace().next()?.to_ascii_uppercase().as_str() {
            "MAIL" => self.mail = Mail { from: address()?, ..Mail::default() },
            "RCPT" => self.mail.to.extend(address()),
            "STARTTLS" | "BDAT" => self.is_foreign = true,
            _ => {}
        }
        None
    }

    fn server_line(&mut self, line: &[u8]) -> Option<Progress> {
        let (code, text) = str::from_utf8(line).ok()?.split_at_checked(3)?;
        // With this code, the server asks for the content.
        if code == "354" {
            self.content = Some(Vec::new());
        }
        let code = code.parse().ok()?;
        std::mem::take(&mut self.awaits_reply).then(|| Progress::Answered(code, text.trim().to_owned()))
    }
}

/// A mail, or one of its parts.
struct MimePart<'a> {
    /// Each header is one line.
    head: String,
    body: &'a str,
}

impl<'a> MimePart<'a> {
    fn parse(text: &'a str) -> Self {
        let has_head = text.lines().next().is_some_and(|line| line.contains(':'));
        let (head, body) = if has_head { text.split_once("\n\n").unwrap_or((text, "")) } else { ("", text) };
        Self { head: head.replace("\n ", " ").replace("\n\t", " "), body }
    }

    fn header(&self, name: &str) -> &str {
        value_of(self.head.lines(), ':', name)
    }

    fn text(&self, depth: usize) -> String {
        let content_type = self.header("content-type");
        let boundary = value_of(content_type.split(';'), '=', "boundary").trim_matches('"');
        if !boundary.is_empty() && depth < DEPTH_MAX {
            let (body, mut texts) = (format!("\n{}", self.body), Vec::new());
            let parts = body.split(&format!("\n--{boundary}--")).next().unwrap_or_default();
            for part in parts.split(&format!("\n--{boundary}\n")).skip(1) {
                texts.push(MimePart::parse(part).text(depth + 1));
            }
            return texts.join("\n");
        }
        let bytes = match self.header("content-transfer-encoding").to_ascii_lowercase().as_str() {
            "base64" => from_base64(self.body),
            "quoted-printable" => from_quoted(self.body),
            _ => self.body.into(),
        };
        let media_type = content_type.split(';').next().unwrap_or_default().to_ascii_lowercase();
        if media_type.is_empty() || media_type.starts_with("text/") {
            String::from_utf8_lossy(&bytes).trim().replace("\r\n", "\n")
        } else {
            format!("({media_type}, digest {:016x})", digest_of(0, &bytes))
        }
    }
}

/// The value of the pair with this name; empty if there is none.
fn value_of<'a>(pairs: impl Iterator<Item = &'a str>, separator: char, name: &str) -> &'a str {
    let mut pairs = pairs.filter_map(|pair| pair.split_once(separator));
    pairs.find(|(own, _)| own.trim().eq_ignore_ascii_case(name)).unwrap_or_default().1.trim()
}

fn from_base64(text: &str) -> Vec<u8> {
    BASE64_STANDARD.decode(text.replace(char::is_whitespace, "")).unwrap_or_else(|_| text.into())
}

/// Decodes quoted-printable text, by turning its `=XX` into the `%XX` of a URL.
fn from_quoted(text: &str) -> Vec<u8> {
    percent_encoding::percent_decode_str(&text.replace("=\n", "").replace('%', "%25").replace('=', "%")).collect()
}

/// Decodes the words of a header that look like `=?utf-8?q?caf=C3=A9?=`. The space between two of them does not count.
fn decoded_words(header: &str) -> String {
    let (mut bytes, mut follows_encoded) = (Vec::new(), false);
    for word in header.split_whitespace() {
        let decoded = match word.split('?').collect::<Vec<_>>()[..] {
            ["=", _, "b" | "B", text, "="] => Some(from_base64(text)),
            ["=", _, "q" | "Q", text, "="] => Some(from_quoted(&text.replace('_', " "))),
            _ => None,
        };
        let continues_encoded = follows_encoded && decoded.is_some();
        if !bytes.is_empty() && !continues_encoded {
            bytes.push(b' ');
        }
        follows_encoded = decoded.is_some();
        bytes.extend(decoded.unwrap_or_else(|| word.into()));
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mail_is_read_in_any_pieces_without_its_framing() {
        let content = "Date: today\nMessage-ID: <7@a>\nSubject: Your =?utf-8?q?caf?=\n =?utf-8?B?w6k=?=\n\
            Content-Type: multipart/alternative;\n\tboundary=\"==7\"\n\npreamble\n--==7\n\
            Content-Transfer-Encoding: quoted-printable\n\n..5% =3D ha=\nlf\n--==7\nContent-Type: text/html\n\
            Content-Transfer-Encoding: base64\n\nPGI+\naGk=\n--==7--\n.\n";
        let turns =
            ["MAIL FROM:<a@x> SIZE=9\nrcpt to: <b@y>\nDATA\n", "250 a\n250 b\n354 go\n", content, "250 queued\n"];
        for length in [1, 7, 1_000] {
            let (mut smtp, mut progress) = (Smtp::default(), Vec::new());
            for (turn, text) in turns.iter().enumerate() {
                for piece in text.replace('\n', "\r\n").as_bytes().chunks(length) {
                    progress.extend(smtp.feed(turn % 2, piece));
                }
            }
            let (subject, text) = ("Your café".into(), ".5% = half\n<b>hi".into());
            let mail = Mail { from: "a@x".into(), to: vec!["b@y".into()], subject, text };
            assert_eq!(progress, [Progress::Begun, Progress::Sent(mail), Progress::Answered(250, "queued".into())]);
        }
    }
}
