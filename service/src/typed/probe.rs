//! Learns the names of variants and fields, and builds sample values, by running a derived `Deserialize` on a fake deserialiser.
//!
//! This replaces a derive macro. A type that validates its content has a sample only if it accepts one of `TEXTS`.

use std::{
    cell::{Cell, RefCell},
    iter, mem,
};

use dacapo_core::digest::digest_of;
use serde::de::{
    self, DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Expected, IntoDeserializer, MapAccess,
    VariantAccess, Visitor,
    value::{Error, MapDeserializer, SeqDeserializer},
};

type Names = &'static [&'static str];

/// Limits the depth of a sample, since its type may be recursive.
const DEPTH_MAX: usize = 16;

/// The strings that a sample tries, in this order, wherever a string is needed.
const TEXTS: [&str; 11] = [
    "1",
    "00000000-0000-4000-8000-000000000000",
    "2000-01-01T00:00:00Z",
    "2000-01-01T00:00:00",
    "2000-01-01",
    "00:00:00",
    "192.0.2.1",
    "2001:db8::1",
    "192.0.2.1:1",
    "https://example.com/",
    "a@example.com",
];

/// Returns all names of variants that an enum reads, including aliases.
pub(super) fn names<V: DeserializeOwned>() -> Names {
    let notes = ProbeNotes::default();
    let _ = V::deserialize(Probe { notes: &notes, variant: None, path: &[], depth: 0 });
    let Some(names) = notes.variants.get() else {
        panic!("{} cannot be events; make it an enum without `tag` or `untagged`", std::any::type_name::<V>())
    };
    names
}

/// Returns some value of this variant, if one can be built.
pub(super) fn sample<V: DeserializeOwned>(variant: &'static str) -> Option<V> {
    let notes = ProbeNotes::default();
    loop {
        if let Ok(sample) = V::deserialize(Probe { notes: &notes, variant: Some(variant), path: &[], depth: 0 }) {
            return Some(sample);
        }
        // Serde stops at the first value that it refuses, so the last string that it got is replaced by the next candidate.
        let last_text = notes.texts_given.take().checked_sub(1)?;
        let choice = &mut notes.text_choices.borrow_mut()[last_text];
        *choice += 1;
        if *choice >= TEXTS.len() {
            return None;
        }
    }
}

/// The names of each variant: its type and its aliases, in any order.
pub(super) fn variants<V: DeserializeOwned>() -> Vec<Vec<&'static str>> {
    let id_of = |name| probe_field::<V>(name, &[], "").variant_identity.get();
    let mut variants: Vec<(u64, Vec<&str>)> = Vec::new();
    for name in names::<V>() {
        let own = id_of(name);
        match variants.iter_mut().find(|(other, _)| *other == own) {
            Some((_, names)) => names.push(name),
            None => variants.push((own, vec![name])),
        }
    }
    variants.into_iter().map(|(_, names)| names).collect()
}

/// The name of a variant in Rust. Serde reveals it, in its error texts, for a variant with named fields or with several.
pub(super) fn identifier<V: DeserializeOwned>(variant: &'static str) -> Option<String> {
    let expected = probe_field::<V>(variant, &[], "").expected.take()?;
    let path = expected.strip_prefix("struct variant ").or(expected.strip_prefix("tuple variant "))?;
    path.rsplit(':').next().map(str::to_owned)
}

/// Returns the field names of the struct at a path in a variant's data. `None` unless the path leads only through structs.
pub(super) fn fields<V: DeserializeOwned>(variant: &'static str, outer: &[&str]) -> Option<Names> {
    probe_field::<V>(variant, outer, "").fields.get()
}

/// The other names under which serde reads the last field of a path into a variant's data.
pub(super) fn aliases<V: DeserializeOwned>(variant: &'static str, outer: &[&str], field: &str) -> Vec<&'static str> {
    let identity = |field: &str| probe_field::<V>(variant, outer, field).field_identity.get();
    let Some((siblings, own)) = fields::<V>(variant, outer).zip(identity(field)) else { return Vec::new() };
    siblings.iter().copied().filter(|other| *other != field && identity(other) == Some(own)).collect()
}

/// Follows the path `outer` into a variant's data, offers `field` to the struct there, and returns what was observed.
/// A caller that asks about no particular field passes `""`.
fn probe_field<V: DeserializeOwned>(variant: &'static str, outer: &[&str], field: &str) -> ProbeNotes {
    let (notes, path) = (ProbeNotes::default(), [outer, &[field]].concat());
    let _ = V::deserialize(Probe { notes: &notes, variant: Some(variant), path: &path, depth: 0 });
    notes
}

/// What a probe has observed, and its choice of strings for a sample.
#[derive(Default)]
struct ProbeNotes {
    /// Identifies the chosen variant: a hash of the discriminant in the private enum into which serde reads the name.
    variant_identity: Cell<u64>,
    variants: Cell<Option<Names>>,
    /// The fields of the struct in which the path ends.
    fields: Cell<Option<Names>>,
    /// Identifies the path's last field in the same way, so that aliases have the same value.
    field_identity: Cell<Option<u64>>,
    /// How serde describes the data of the chosen variant.
    expected: Cell<Option<String>>,
    /// For each string of a sample, its index in [`TEXTS`].
    text_choices: RefCell<Vec<usize>>,
    /// How many strings the current attempt at a sample has been given.
    texts_given: Cell<usize>,
}

/// The fake deserialiser. It builds a sample of `variant`, or follows `path`.
#[derive(Clone, Copy)]
struct Probe<'a> {
    notes: &'a ProbeNotes,
    variant: Option<&'static str>,
    /// The fields to descend into. If it is empty, a sample is built instead. It leads only through structs.
    path: &'a [&'a str],
    /// The enum of events is at 0, and its data at 1.
    depth: usize,
}

impl Probe<'_> {
    fn deeper(self) -> Result<Self, Error> {
        if self.depth < DEPTH_MAX { Ok(Self { depth: self.depth + 1, ..self }) } else { Err(no_sample()) }
    }

    fn record_expected(self, visitor: &dyn Expected) {
        if self.depth == 1 {
            self.notes.expected.set(Some(visitor.to_string()));
        }
    }

    fn next_text(self) -> &'static str {
        let index = self.notes.texts_given.get();
        self.notes.texts_given.set(index + 1);
        let mut choices = self.notes.text_choices.borrow_mut();
        if choices.len() == index {
            choices.push(0);
        }
        TEXTS[choices[index]]
    }
}

fn no_sample() -> Error {
    de::Error::custom("")
}

/// Defines methods of `Deserializer` that give the visitor a fixed value. Each rule is `method => visit(value);`.
macro_rules! samples {
    ($($($method:ident)+ => $visit:ident($($value:expr)?);)+) => {$(
        samples!(@each $visit ($($value)?) $($method)+);
    )+};
    (@each $visit:ident $arguments:tt $($method:ident)+) => {$(
        fn $method<T: Visitor<'de>>(self, visitor: T) -> Result<T::Value, Error> {
            visitor.$visit $arguments
        }
    )+};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    samples! {
        deserialize_any => visit_u64(1);
        deserialize_bool => visit_bool(true);
        deserialize_char => visit_str("1");
        deserialize_unit => visit_unit();
        deserialize_seq => visit_seq(SeqDeserializer::new(iter::empty::<()>()));
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 bytes byte_buf unit_struct tuple_struct identifier ignored_any
    }

    fn deserialize_str<T: Visitor<'de>>(self, visitor: T) -> Result<T::Value, Error> {
        visitor.visit_str(self.next_text())
    }

    fn deserialize_string<T: Visitor<'de>>(self, visitor: T) -> Result<T::Value, Error> {
        self.deserialize_str(visitor)
    }

    fn deserialize_map<T: Visitor<'de>>(self, visitor: T) -> Result<T::Value, Error> {
        self.record_expected(&visitor);
        visitor.visit_map(MapDeserializer::new(iter::empty::<((), ())>()))
    }

    fn deserialize_option<T: Visitor<'de>>(self, visitor: T) -> Result<T::Value, Error> {
        if self.path.is_empty() { visitor.visit_none() } else { visitor.visit_some(self.deeper()?) }
    }

    fn deserialize_newtype_struct<T: Visitor<'de>>(self, _: &str, visitor: T) -> Result<T::Value, Error> {
        visitor.visit_newtype_struct(self.deeper()?)
    }

    fn deserialize_tuple<T: Visitor<'de>>(self, length: usize, visitor: T) -> Result<T::Value, Error> {
        self.record_expected(&visitor);
        if !self.path.is_empty() {
            return Err(no_sample());
        }
        visitor.visit_seq(SeqDeserializer::new(iter::repeat_n(self.deeper()?, length)))
    }

    fn deserialize_struct<T: Visitor<'de>>(self, _: &str, fields: Names, visitor: T) -> Result<T::Value, Error> {
        self.record_expected(&visitor);
        // Without a path a sample is wanted, and serde also reads a struct from the sequence of its fields.
        let [name, path @ ..] = self.path else { return self.deserialize_tuple(fields.len(), visitor) };
        if path.is_empty() {
            self.notes.fields.set(Some(fields));
        }
        visitor.visit_map(OneField { name, inner: Self { path, ..self.deeper()? } })
    }

    fn deserialize_enum<T: Visitor<'de>>(self, _: &str, variants: Names, visitor: T) -> Result<T::Value, Error> {
        // At depth 0 this is the enum of events. A sample of an inner enum is its first variant, and no path leads through one.
        if self.depth == 0 {
            self.notes.variants.set(Some(variants));
            visitor.visit_enum(self)
        } else if self.path.is_empty() {
            visitor.visit_enum(Self { variant: variants.first().copied(), ..self })
        } else {
            Err(no_sample())
        }
    }
}

/// Offers a struct the next field of a path. That always ends with an error, since no sample is wanted.
struct OneField<'a> {
    name: &'a str,
    inner: Probe<'a>,
}

impl<'de> MapAccess<'de> for OneField<'_> {
    type Error = Error;

    fn next_key_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<Option<T::Value>, Error> {
        let chosen = seed.deserialize(de::value::StrDeserializer::new(self.name))?;
        if self.inner.path.is_empty() {
            self.inner.notes.field_identity.set(Some(digest_of(0, &mem::discriminant(&chosen))));
            return Err(no_sample());
        }
        Ok(Some(chosen))
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(&mut self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self.inner).and(Err(no_sample()))
    }
}

impl IntoDeserializer<'_> for Probe<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

impl<'de> EnumAccess<'de> for Probe<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<(T::Value, Self), Error> {
        let name = self.variant.ok_or_else(no_sample)?;
        let chosen = seed.deserialize(de::value::StrDeserializer::new(name))?;
        if self.depth == 0 {
            self.notes.variant_identity.set(digest_of(0, &mem::discriminant(&chosen)));
        }
        Ok((chosen, self.deeper()?))
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        Ok(())
    }

    fn newtype_variant_seed<T: DeserializeSeed<'de>>(self, seed: T) -> Result<T::Value, Error> {
        seed.deserialize(self)
    }

    fn tuple_variant<T: Visitor<'de>>(self, length: usize, visitor: T) -> Result<T::Value, Error> {
        self.deserialize_tuple(length, visitor)
    }

    fn struct_variant<T: Visitor<'de>>(self, fields: Names, visitor: T) -> Result<T::Value, Error> {
        self.deserialize_struct("", fields, visitor)
    }
}
