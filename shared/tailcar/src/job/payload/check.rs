//! Finds the values in a payload that cannot be stored unchanged: `serde_json` writes NaN and infinity as null, and `jsonb`
//! refuses a NUL in a string. It also counts the values such as `Some(None)`, which JSON cannot tell from `None`.

use std::cell::Cell;
use std::fmt::Display;

use serde::Serialize;
use serde::ser::{self, Serializer};

use super::Refusal;

pub(in crate::job) fn check(payload: &impl Serialize) -> Result<(), Refusal> {
    count_null_somes(payload).map(drop)
}

/// Like [`check`], and returns how many `Some` values of `payload` are written as null.
pub(super) fn count_null_somes(payload: &impl Serialize) -> Result<usize, Refusal> {
    let null_somes = Cell::new(0);
    payload.serialize(Check { null_somes: &null_somes })?;
    Ok(null_somes.get())
}

/// A serializer that writes nothing, and only fails on a value that cannot be stored.
#[derive(Clone, Copy)]
struct Check<'a> {
    null_somes: &'a Cell<usize>,
}

/// What JSON would have for a value.
#[derive(PartialEq)]
enum Written {
    Null,
    Other,
}

type Checked<T = Written> = Result<T, Refusal>;

impl ser::Error for Refusal {
    fn custom<T: Display>(error: T) -> Self {
        Self(format!("its payload cannot be serialized as JSON: {error}"))
    }
}

macro_rules! accept {
    (Self; $($method:ident($($argument:ty),*)),* $(,)?) => {
        $(fn $method(self $(, _: $argument)*) -> Checked<Self> { Ok(self) })*
    };
    ($written:expr; $($method:ident($($argument:ty),*)),* $(,)?) => {
        $(fn $method(self $(, _: $argument)*) -> Checked { Ok($written) })*
    };
}

type Name = &'static str;

impl Serializer for Check<'_> {
    type Ok = Written;
    type Error = Refusal;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    accept! { Written::Null; serialize_none(), serialize_unit(), serialize_unit_struct(Name) }

    accept! { Written::Other;
        serialize_bool(bool), serialize_bytes(&[u8]), serialize_unit_variant(Name, u32, Name),
        serialize_i8(i8), serialize_i16(i16), serialize_i32(i32), serialize_i64(i64), serialize_i128(i128),
        serialize_u8(u8), serialize_u16(u16), serialize_u32(u32), serialize_u64(u64), serialize_u128(u128),
    }

    accept! { Self;
        serialize_seq(Option<usize>), serialize_map(Option<usize>), serialize_tuple(usize),
        serialize_tuple_struct(Name, usize), serialize_tuple_variant(Name, u32, Name, usize),
        serialize_struct(Name, usize), serialize_struct_variant(Name, u32, Name, usize),
    }

    fn serialize_f32(self, number: f32) -> Checked {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Checked {
        if number.is_finite() {
            Ok(Written::Other)
        } else {
            Err(Refusal(format!("its payload contains {number}, which is not a valid JSON number")))
        }
    }

    fn serialize_char(self, character: char) -> Checked {
        self.serialize_str(character.encode_utf8(&mut [0; 4]))
    }

    fn serialize_str(self, text: &str) -> Checked {
        if text.contains('\0') {
            Err(Refusal(
                "it contains a string with a NUL character, which PostgreSQL cannot store".to_owned(),
            ))
        } else {
            Ok(Written::Other)
        }
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Checked {
        let written = value.serialize(self)?;
        self.null_somes.update(|count| count + usize::from(written == Written::Null));
        Ok(written)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, _: Name, value: &T) -> Checked {
        value.serialize(self)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _: Name,
        _: u32,
        _: Name,
        value: &T,
    ) -> Checked {
        value.serialize(self).map(|_| Written::Other)
    }
}

macro_rules! check_parts {
    ($($compound:ident { $($method:ident($($name:ty)?)),* })*) => {$(
        impl ser::$compound for Check<'_> {
            type Ok = Written;
            type Error = Refusal;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $name,)? part: &T) -> Checked<()> {
                part.serialize(*self).map(drop)
            })*

            fn end(self) -> Checked { Ok(Written::Other) }
        }
    )*};
}

check_parts! {
    SerializeSeq { serialize_element() }
    SerializeTuple { serialize_element() }
    SerializeTupleStruct { serialize_field() }
    SerializeTupleVariant { serialize_field() }
    SerializeMap { serialize_key(), serialize_value() }
    SerializeStruct { serialize_field(Name) }
    SerializeStructVariant { serialize_field(Name) }
}
