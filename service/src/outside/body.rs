//! Decodes the body of an external service's response as its headers say, or keeps the raw bytes.

use std::io::Read;

use encoding_rs::{Encoding, UTF_8, UTF_16BE};
use flate2::read::{MultiGzDecoder, ZlibDecoder};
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
            "deflate" => inflate(ZlibDecoder::new(&bytes[..])),
            _ => None,
        };
        match inflated {
            Some(inflated) if inflated.len() > BODY_BYTES_MAX => return too_large(),
            Some(inflated) => bytes = inflated,
            None => return Body::Bytes(bytes, Some("its Content-Encoding cannot be decoded".to_owned())),
        }
    }
    match text(headers, &bytes) {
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

/// Decodes by the declared character set, or as UTF-8 if there is none. A byte order mark of that encoding is dropped.
fn text(headers: &HeaderMap, bytes: &[u8]) -> Option<String> {
    if bytes.is_empty() {
        return Some(String::new());
    }
    let encoding = match charset(headers).as_deref() {
        None => UTF_8,
        // This label leaves the byte order to the mark.
        Some("utf-16") if bytes.starts_with(b"\xFE\xFF") => UTF_16BE,
        Some(label) => Encoding::for_label(label.as_bytes())?,
    };
    let (text, is_malformed) = encoding.decode_with_bom_removal(bytes);
    (!is_malformed).then(|| text.into_owned())
}

fn charset(headers: &HeaderMap) -> Option<String> {
    let content_type = headers.get(CONTENT_TYPE)?.to_str().ok()?.to_ascii_lowercase();
    let label = content_type.split(';').find_map(|parameter| parameter.trim().strip_prefix("charset="))?;
    Some(label.trim_matches('"').to_owned())
}

#[cfg(test)]
mod tests {
    use flate2::{
        Compression,
        read::{DeflateEncoder, GzEncoder},
    };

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
        assert_eq!(of(("content-type", "application/json"), b"\xef\xbb\xbf7"), text("7"));
        assert_eq!(of(("content-type", "text/plain; charset=UTF-16"), b"\xff\xfe7\0"), text("7"));
        assert_eq!(of(("content-type", "text/plain; charset=UTF-16"), b"\xfe\xff\x007"), text("7"));
        assert_eq!(of(("content-type", "text/plain; charset=odd"), b""), text(""));
    }

    #[test]
    fn a_body_that_is_not_what_its_headers_say_stays_bytes() {
        for (content_type, bytes) in [
            ("image/png", &b"\x89PNG"[..]),
            ("application/json", b"\xff\xfe7\0"),
            ("text/plain; charset=utf-8", b"Zo\xeb"),
            ("text/plain; charset=odd", b"ok"),
        ] {
            assert_eq!(of(("content-type", content_type), bytes), Body::Bytes(bytes.to_vec(), None));
        }
        let without_zlib = inflate(DeflateEncoder::new(&b"ok"[..], Compression::fast())).unwrap();
        let body = of(("content-encoding", "deflate"), &without_zlib);
        assert!(matches!(body, Body::Bytes(bytes, Some(_)) if bytes == without_zlib));
    }
}
