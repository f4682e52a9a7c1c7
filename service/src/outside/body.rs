//! Decodes the body of an external service's response as its headers say, or keeps the raw bytes.

use std::io::Read;

use encoding_rs::{Encoding, UTF_8};
use flate2::read::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};
use hyper::{
    HeaderMap,
    header::{CONTENT_ENCODING, CONTENT_TYPE},
};

use super::{BODY_BYTES_MAX, Body};

/// Decodes a body that has arrived completely.
pub(super) fn decode(headers: &HeaderMap, mut bytes: Vec<u8>) -> Body {
    let codings = headers.get_all(CONTENT_ENCODING).iter().flat_map(|value| value.to_str().unwrap_or("?").split(','));
    for coding in codings.rev().map(|coding| coding.trim().to_ascii_lowercase()) {
        let inflated = match coding.as_str() {
            _ if bytes.is_empty() => break,
            "" | "identity" => continue,
            "gzip" | "x-gzip" => inflate(MultiGzDecoder::new(&bytes[..])),
            // Many servers omit the zlib wrapper.
            "deflate" => inflate(ZlibDecoder::new(&bytes[..])).or_else(|| inflate(DeflateDecoder::new(&bytes[..]))),
            _ => None,
        };
        match inflated {
            Some(inflated) if inflated.len() > BODY_BYTES_MAX => return too_large(),
            Some(inflated) => bytes = inflated,
            None => return Body::Bytes(bytes, Some("its Content-Encoding cannot be decoded".to_owned())),
        }
    }
    let declared = charset(headers).map_or(Some(UTF_8), |label| Encoding::for_label(label.as_bytes()));
    // A byte order mark overrides the declared encoding. One of UTF-16 counts only in text, as binary data may begin alike.
    let from_bom = Encoding::for_bom(&bytes).filter(|(encoding, _)| *encoding == UTF_8 || is_text(headers));
    let text = from_bom.or(declared.map(|encoding| (encoding, 0))).and_then(|(encoding, bom_length)| {
        encoding.decode_without_bom_handling_and_without_replacement(&bytes[bom_length..]).map(String::from)
    });
    // Plain ASCII is still read if the name of the character set is unknown.
    match text.or_else(|| String::from_utf8(bytes.clone()).ok().filter(|text| text.is_ascii())) {
        Some(text) if text.len() > BODY_BYTES_MAX => too_large(),
        Some(text) => Body::Text(text),
        None => Body::Bytes(bytes, None),
    }
}

pub(super) fn too_large() -> Body {
    Body::Missing(format!("the body has more bytes than the limit, which is {BODY_BYTES_MAX}"))
}

/// Decompresses up to one byte beyond the limit.
fn inflate(reader: impl Read) -> Option<Vec<u8>> {
    let mut bytes = Vec::new();
    reader.take(BODY_BYTES_MAX as u64 + 1).read_to_end(&mut bytes).ok().map(|_| bytes)
}

fn content_type(headers: &HeaderMap) -> String {
    headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default().to_ascii_lowercase()
}

fn is_text(headers: &HeaderMap) -> bool {
    ["text", "json", "xml"].iter().any(|word| content_type(headers).contains(word))
}

fn charset(headers: &HeaderMap) -> Option<String> {
    let content_type = content_type(headers);
    let label = content_type.split(';').find_map(|parameter| parameter.trim().strip_prefix("charset="))?;
    Some(label.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use flate2::{Compression, read::GzEncoder};

    use super::*;

    fn of(header: (&'static str, &'static str), bytes: &[u8]) -> Body {
        decode(&HeaderMap::from_iter([(header.0.parse().unwrap(), header.1.parse().unwrap())]), bytes.to_vec())
    }

    fn zipped(bytes: &[u8]) -> Vec<u8> {
        inflate(GzEncoder::new(bytes, Compression::fast())).unwrap()
    }

    #[test]
    fn a_body_is_decoded_or_kept_as_it_came() {
        let (gzip, text) = (("content-encoding", "GZIP"), |text: &str| Body::Text(text.to_owned()));
        assert_eq!(of(gzip, &zipped("Zoë".as_bytes())), text("Zoë"));
        assert_eq!(of(gzip, b""), text(""));
        assert_eq!(of(gzip, &zipped(&vec![0; 64 << 20])), too_large());
        assert!(matches!(of(("content-encoding", "br"), b"abc"), Body::Bytes(bytes, Some(_)) if bytes == b"abc"));
        assert_eq!(of(("content-type", "text/plain; Charset=\"ISO-8859-1\""), b"Zo\xeb"), text("Zoë"));
        assert_eq!(of(("content-type", "text/xml;charset=Shift_JIS"), b"\x93\x63"), text("田"));
        assert_eq!(of(("content-type", "application/json"), b"\xff\xfe7\0"), text("7"));
        assert_eq!(of(("content-type", "application/json"), b"\xef\xbb\xbf7"), text("7"));
        assert_eq!(of(("content-type", "text/plain; charset=odd"), b"ok"), text("ok"));
        assert_eq!(of(("content-type", "image/png"), b"\x89PNG"), Body::Bytes(b"\x89PNG".to_vec(), None));
    }
}
