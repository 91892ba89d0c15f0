//! Reads a payload as `serde_json` does, except that every float is exact.
//!
//! `serde_json` is off by one in the last digit of many floats, unless it has the feature `float_roundtrip`. Enabling that
//! feature would affect every other use of `serde_json` in the program, and the market pipeline would then compute other hashes
//! for price data that it has stored already. So this module takes each value as raw text, parses the floats itself, and leaves
//! everything else to `serde_json`.

use std::fmt;

use serde::de::value::MapAccessDeserializer;
use serde::de::{self, DeserializeOwned, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;
use serde_json::{Error, Number};

/// The deepest nesting of arrays and objects, which is the same as in `serde_json`. It keeps a payload from overflowing the
/// stack.
const DEPTH_MAX: u8 = 127;

pub fn read<P: DeserializeOwned>(text: &str) -> Result<P, Error> {
    let text = serde_json::from_str::<&RawValue>(text)?.get();
    P::deserialize(Exact { text, depth: 0 }).or_else(|error| match text {
        // A struct without fields is stored as an empty object, but serde reads it from null.
        "{}" => serde_json::from_str("null").or(Err(error)),
        _ => Err(error),
    })
}

/// A deserializer for the text of one valid JSON value, which reads floats exactly.
#[derive(Clone, Copy)]
struct Exact<'de> {
    text: &'de str,
    depth: u8,
}

type Json<'de> = serde_json::Deserializer<serde_json::de::StrRead<'de>>;

impl<'de> Exact<'de> {
    fn float(self) -> Option<f64> {
        let is_integer = self.text.parse::<i64>().is_ok() || self.text.parse::<u64>().is_ok();
        self.text.parse().ok().filter(|number: &f64| !is_integer && number.is_finite())
    }

    fn has_parts(self) -> bool {
        self.text.starts_with(['[', '{'])
    }

    fn parts<V>(self, visitor: V) -> Result<Parts<V>, Error> {
        if self.depth == DEPTH_MAX {
            return Err(de::Error::custom("recursion limit exceeded"));
        }
        Ok(Parts { inner: visitor, depth: self.depth + 1 })
    }

    fn by_serde_json<T>(self, read: impl FnOnce(&mut Json<'de>) -> Result<T, Error>) -> Result<T, Error> {
        let mut json = serde_json::Deserializer::from_str(self.text);
        // Check that the whole text was consumed. Otherwise 0.5 would be accepted as the `u128` 0.
        read(&mut json).and_then(|value| json.end().map(|()| value)).map_err(without_position)
    }
}

/// Removes the line and column from an error. They count from the start of one value and not of the payload, so they would
/// mislead.
fn without_position(error: Error) -> Error {
    let (text, position) =
        (error.to_string(), format!(" at line {} column {}", error.line(), error.column()));
    text.strip_suffix(&position).map_or(error, de::Error::custom)
}

/// Whether the program is built with `serde_json`'s feature `arbitrary_precision`, with which a `Value` keeps all digits of a
/// number, so that this module need not parse it. Only with that feature does `1e400`, too large for an `f64`, parse.
fn keeps_digits() -> bool {
    "1e400".parse::<Number>().is_ok()
}

macro_rules! forward {
    ($($method:ident($($name:ident: $argument:ty),*)),* $(,)?) => {$(
        fn $method<V: Visitor<'de>>(self, $($name: $argument,)* visitor: V) -> Result<V::Value, Error> {
            if self.has_parts() {
                let parts = self.parts(visitor)?;
                self.by_serde_json(|json| json.$method($($name,)* parts))
            } else {
                self.by_serde_json(|json| json.$method($($name,)* visitor))
            }
        }
    )*};
}

type Names = &'static [&'static str];

impl<'de> Deserializer<'de> for Exact<'de> {
    type Error = Error;

    forward! {
        deserialize_bool(), deserialize_char(), deserialize_str(), deserialize_string(), deserialize_identifier(),
        deserialize_i8(), deserialize_i16(), deserialize_i32(), deserialize_i64(), deserialize_i128(),
        deserialize_u8(), deserialize_u16(), deserialize_u32(), deserialize_u64(), deserialize_u128(),
        deserialize_bytes(), deserialize_byte_buf(), deserialize_unit(), deserialize_unit_struct(name: &'static str),
        deserialize_seq(), deserialize_tuple(length: usize), deserialize_tuple_struct(name: &'static str, length: usize),
        deserialize_map(), deserialize_struct(name: &'static str, fields: Names),
    }

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.has_parts() {
            let parts = self.parts(visitor)?;
            return self.by_serde_json(|json| json.deserialize_any(parts));
        }
        match self.float() {
            Some(number) if !keeps_digits() => visitor.visit_f64(number),
            _ => self.by_serde_json(|json| json.deserialize_any(visitor)),
        }
    }

    fn deserialize_f32<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_f64(visitor)
    }

    fn deserialize_f64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.float() {
            Some(number) => visitor.visit_f64(number),
            None => self.by_serde_json(|json| json.deserialize_f64(visitor)),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        if self.text == "null" { visitor.visit_none() } else { visitor.visit_some(self) }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        // A `RawValue` asks for its text with this special name, which only `serde_json`'s own deserializer understands.
        if name.starts_with("$serde_json::") {
            return self.by_serde_json(|json| json.deserialize_newtype_struct(name, visitor));
        }
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        variants: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        if self.text.starts_with('{') {
            return self.deserialize_map(Variant(visitor));
        }
        self.by_serde_json(|json| json.deserialize_enum(name, variants, visitor))
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_unit()
    }
}

/// Wraps the visitor of an array or an object, and then the `SeqAccess` or `MapAccess` that the visitor is given, so that each
/// element is read through [`Exact`] too.
struct Parts<T> {
    inner: T,
    depth: u8,
}

impl<T> Parts<T> {
    fn read<'de, S: DeserializeSeed<'de>, E: de::Error>(
        &self,
        part: &'de RawValue,
        seed: S,
    ) -> Result<S::Value, E> {
        seed.deserialize(Exact { text: part.get(), depth: self.depth }).map_err(E::custom)
    }
}

impl<'de, V: Visitor<'de>> Visitor<'de> for Parts<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.expecting(f)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_seq(Parts { inner, depth: self.depth })
    }

    fn visit_map<A: MapAccess<'de>>(self, inner: A) -> Result<V::Value, A::Error> {
        self.inner.visit_map(Parts { inner, depth: self.depth })
    }
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Parts<A> {
    type Error = A::Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_element()?.map(|part| self.read(part, seed)).transpose()
    }
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for Parts<A> {
    type Error = A::Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        self.inner.next_key_seed(seed)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, A::Error> {
        let part = self.inner.next_value()?;
        self.read(part, seed)
    }
}

/// Reads an object of one field as an enum's variant with its content.
struct Variant<V>(V);

impl<'de, V: Visitor<'de>> Visitor<'de> for Variant<V> {
    type Value = V::Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<V::Value, A::Error> {
        self.0.visit_enum(MapAccessDeserializer::new(map))
    }
}
