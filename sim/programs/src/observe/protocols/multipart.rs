//! Parses the fields of a `multipart/form-data` body, in which files are uploaded.

use serde_json::Value;

use super::secrets::is_secret;

/// Returns each field's name and value, or `None` if the body is not such a form. The value of a file is `(file NAME)`.
pub(crate) fn fields(body: &[u8]) -> Option<Vec<(String, String)>> {
    let text = String::from_utf8_lossy(body.strip_prefix(b"--")?);
    let (boundary, rest) = text.split_once("\r\n")?;
    let (parts, _) = rest.rsplit_once(&format!("\r\n--{boundary}--"))?;
    parts.split(&format!("\r\n--{boundary}\r\n")).map(field).collect()
}

/// Formats the fields briefly, in a form in which secrets can still be masked.
pub(crate) fn describe(body: &[u8]) -> Option<String> {
    let pair = |(name, value): (String, String)| {
        // A quotation mark would end the mask of a secret. In other values, escapes would hide the secrets that they hold.
        let value = if is_secret(&name) { Value::String(value).to_string() } else { format!("\"{value}\"") };
        format!("\"{name}\": {value}")
    };
    Some(format!("form {{{}}}", fields(body)?.into_iter().map(pair).collect::<Vec<_>>().join(", ")))
}

fn field(part: &str) -> Option<(String, String)> {
    let (head, value) = part.split_once("\r\n\r\n")?;
    let parameter = |name: &str| {
        let mut all = head.split([';', '\n']);
        Some(all.find_map(|it| it.trim().strip_prefix(name))?.trim_matches('"'))
    };
    let value = parameter("filename=").map_or_else(|| value.to_owned(), |file| format!("(file {file})"));
    Some((parameter("name=")?.to_owned(), value))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::observe::protocols::secrets::masked;

    const FORM: &[u8] = b"--x\r\nContent-Disposition: form-data; name=password\r\n\r\nopen sesame\r\n\
        --x\r\nContent-Disposition: form-data; filename=\"a.png\"; name=\"photo\"\r\nContent-Type: image/png\r\n\r\n\
        \xff\r\n\r\n--y\r\n--x--";

    #[test]
    fn a_form_is_told_by_its_fields_and_the_names_of_its_files() {
        let text = describe(FORM).expect("is a form");
        assert_eq!(text, r#"form {"password": "open sesame", "photo": "(file a.png)"}"#);
    }

    #[test]
    fn secrets_are_masked_as_fields_and_within_fields() {
        for (name, value) in [("password", "a\"b 9182"), ("data", r#"{"pin": 9182}"#), ("text", "a\npwd=9182")] {
            let form = format!("--x\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n--x--");
            let text = masked(&describe(form.as_bytes()).expect("is a form"), &BTreeSet::new());
            assert!(!text.contains("9182"), "{text}");
        }
    }

    #[test]
    fn a_form_that_is_cut_short_is_none() {
        assert!((0..FORM.len()).all(|length| fields(&FORM[..length]).is_none()));
    }
}
