//! How a client of `MySQL` proves its password. Nothing in it is random, so that runs repeat.

use base64::prelude::{BASE64_STANDARD, Engine as _};
use ring::digest::{Algorithm, SHA1_FOR_LEGACY_USE_ONLY as SHA1, SHA256, digest};

pub(super) const NATIVE: &str = "mysql_native_password";
pub(super) const CACHING_SHA2: &str = "caching_sha2_password";

/// The response to the server's challenge. `None` for an unknown plugin.
pub(super) fn scrambled(plugin: &str, password: &str, nonce: &[u8]) -> Option<Vec<u8>> {
    let algorithm = match plugin {
        NATIVE | CACHING_SHA2 if password.is_empty() => return Some(Vec::new()),
        NATIVE => &SHA1,
        CACHING_SHA2 => &SHA256,
        _ => return None,
    };
    let once = hash(algorithm, &[password.as_bytes()]);
    let twice = hash(algorithm, &[&once]);
    let salted = if plugin == NATIVE { [nonce, &twice] } else { [&twice, nonce] };
    Some(xor(&once, &hash(algorithm, &salted)))
}

/// Encrypts the password for a server that has not cached it yet, with its public key and OAEP padding (RFC 8017).
pub(super) fn encrypted(password: &str, nonce: &[u8], pem: &str) -> Option<Vec<u8>> {
    const SEED: [u8; 20] = [1; 20];
    let [modulus, exponent] = public_key(pem)?;
    let length = modulus.iter().skip_while(|byte| **byte == 0).count();
    let message = xor(format!("{password}\0").as_bytes(), nonce);
    let padding = vec![0; length.checked_sub(message.len() + 2 * SEED.len() + 2)?];
    // The block is the hash of an empty label, zeros, a 1, and the message. It and the seed mask each other.
    let block = masked(&[hash(&SHA1, &[]), padding, vec![1], message].concat(), &SEED);
    let mut cipher = mod_pow(&[masked(&SEED, &block), block].concat(), &exponent, &modulus);
    Some(cipher.split_off(cipher.len() - length))
}

/// Modular exponentiation, all big-endian. `ring` offers no RSA encryption, and this is all that it takes.
fn mod_pow(base: &[u8], exponent: &[u8], modulus: &[u8]) -> Vec<u8> {
    let width = (modulus.len() + 1).next_multiple_of(8);
    let limbs = |bytes: &[u8]| -> Vec<u64> {
        let padded = [&vec![0; width - bytes.len()], bytes].concat();
        padded.as_chunks().0.iter().copied().map(u64::from_be_bytes).collect()
    };
    let (modulus, mut result) = (limbs(modulus), vec![1]);
    for is_set in bits(exponent) {
        result = mod_mul(&limbs(&result), &result, &modulus);
        if is_set {
            result = mod_mul(&limbs(&result), base, &modulus);
        }
    }
    result
}

/// Multiplies by doubling and adding. `one` and `modulus` are limbs of 64 bits, and the rest is bytes, all big-endian.
fn mod_mul(one: &[u64], other: &[u8], modulus: &[u64]) -> Vec<u8> {
    let mut sum = vec![0; modulus.len()];
    for is_set in bits(other) {
        combine(&mut sum, 2, one, is_set.into());
        while *sum >= *modulus {
            combine(&mut sum, 1, modulus, -1);
        }
    }
    sum.into_iter().flat_map(u64::to_be_bytes).collect()
}

/// `sum = sum * factor + other * times`
fn combine(sum: &mut [u64], factor: i128, other: &[u64], times: i128) {
    let mut carry = 0;
    for (limb, other) in sum.iter_mut().zip(other).rev() {
        carry += i128::from(*limb) * factor + i128::from(*other) * times;
        (*limb, carry) = (carry as u64, carry >> 64);
    }
}

/// The bits of a number, from the highest that is set.
fn bits(number: &[u8]) -> impl Iterator<Item = bool> {
    (0..8 * number.len()).map(|nth| number[nth / 8] << (nth % 8) >= 0x80).skip_while(|is_set| !is_set)
}

/// The modulus and the exponent in a `SubjectPublicKeyInfo`.
fn public_key(pem: &str) -> Option<[Vec<u8>; 2]> {
    let der = BASE64_STANDARD.decode(pem.lines().filter(|line| !line.starts_with('-')).collect::<String>()).ok()?;
    let mut info = element(&mut &der[..])?;
    let (_algorithm, bits) = (element(&mut info)?, element(&mut info)?);
    let mut key = element(&mut bits.get(1..)?)?;
    Some([element(&mut key)?, element(&mut key)?].map(<[u8]>::to_vec))
}

/// Consumes a DER element, and returns its content.
fn element<'a>(der: &mut &'a [u8]) -> Option<&'a [u8]> {
    // After the tag comes the length, or 0x80 plus the number of bytes that the length has.
    let length = match usize::from(der.split_off(..2)?[1]) {
        short @ ..0x80 => short,
        long => der.split_off(..long - 0x80)?.iter().fold(0, |sum, byte| sum << 8 | usize::from(*byte)),
    };
    der.split_off(..length)
}

/// Applies the mask MGF1.
fn masked(bytes: &[u8], seed: &[u8]) -> Vec<u8> {
    let mask = (0..u32::MAX).flat_map(|counter| hash(&SHA1, &[seed, &counter.to_be_bytes()]));
    bytes.iter().zip(mask).map(|(byte, mask)| byte ^ mask).collect()
}

fn hash(algorithm: &'static Algorithm, parts: &[&[u8]]) -> Vec<u8> {
    digest(algorithm, &parts.concat()).as_ref().to_vec()
}

fn xor(bytes: &[u8], key: &[u8]) -> Vec<u8> {
    bytes.iter().zip(key.iter().cycle()).map(|(byte, key)| byte ^ key).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tables::values::hex;

    #[test]
    fn proofs_are_those_of_pymysql() {
        let proof = |plugin| hex(&scrambled(plugin, "sesame", b"01234567890123456789").unwrap());
        assert_eq!(proof(NATIVE), "f49e428860744fbaccc83d009e61ab2e6c27a2a0");
        assert_eq!(proof(CACHING_SHA2), "7ec0e6635ea3676ff39852dc2175c320d49bd0796c3f6d6b5fd94700554e716c");
    }

    #[test]
    fn powers_obey_fermats_little_theorem() {
        let (prime, base) = (i128::MAX.to_be_bytes(), b"any large number");
        assert_eq!(mod_pow(base, &prime, &prime), [&[0; 8][..], base].concat());
    }
}
