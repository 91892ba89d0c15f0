use std::collections::BTreeMap;
use std::fmt::Debug;

use serde::Deserialize;
use serde_json::value::RawValue;

use super::*;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Field<T> {
    field: T,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
enum Shape {
    Point,
    Circle(f64),
    Line(f64, f32),
    Square { side: f64 },
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
enum Amount {
    Whole(i64),
    Float(f64),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Price(f64);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Flat {
    #[serde(flatten)]
    inner: Field<f64>,
}

fn assert_reads_back<T: Debug + PartialEq + Serialize + DeserializeOwned>(field: T) {
    let payload = Field { field };
    let text = stored(&to_value(&payload).unwrap()).unwrap();
    assert_eq!(read::<Field<T>>(text.get()).unwrap(), payload);
}

#[test]
fn every_finite_float_reads_back_equal_wherever_it_stands() {
    let mut random = fastrand::Rng::with_seed(1);
    let drawn = (0..300).flat_map(|_| [f64::from_bits(random.u64(..)), random.f64() * 1e3]);
    let extremes =
        [153.224_399_999_999_97, f64::MAX, f64::MIN_POSITIVE, 5e-324, 1e16, 1.8e19, 1e23, 3.0, -0.5];
    for number in drawn.chain(extremes).filter(|number| number.is_finite()) {
        assert_reads_back((number, Some(number), vec![Price(number)], json!({ "any": [number] })));
        assert_reads_back([
            Shape::Point,
            Shape::Circle(number),
            Shape::Line(number, 0.1),
            Shape::Square { side: number },
        ]);
        assert_reads_back((
            Amount::Float(number),
            Flat { inner: Field { field: number } },
            BTreeMap::from([(-7, number)]),
        ));
    }
}

#[test]
fn all_but_floats_is_read_as_serde_json_reads_it() {
    fn compare<T: Debug + DeserializeOwned>() {
        let (deep, too_deep) = ("[".repeat(126) + &"]".repeat(126), "[".repeat(127) + &"]".repeat(127));
        let values = [
            "null",
            "true",
            "-1",
            "0.5",
            "1e400",
            "18446744073709551615",
            r#""\u00fc\n""#,
            r#""Point""#,
            "[]",
            "[1, 2]",
            "[1, 2, 3]",
            "{}",
            r#"{"1": 2}"#,
            r#"{"Point": null}"#,
            r#"{"Circle": 1, "Point": null}"#,
            r#"{"Line": [1, 2]}"#,
            r#"{"field": 1, "ignored": [1e400]}"#,
            &deep,
            &too_deep,
        ];
        for text in values.map(|value| format!(r#"{{"field": {value}}}"#)) {
            let (ours, theirs) = (read::<Field<T>>(&text).ok(), serde_json::from_str::<Field<T>>(&text).ok());
            assert_eq!(format!("{ours:?}"), format!("{theirs:?}"), "{text}");
        }
    }
    compare::<Value>();
    compare::<Box<RawValue>>();
    compare::<Option<u128>>();
    compare::<(u8, u8)>();
    compare::<String>();
    compare::<Shape>();
    compare::<Amount>();
    compare::<Field<i8>>();
    compare::<BTreeMap<u8, f32>>();
}

#[test]
fn integer_beyond_64_bits_keeps_its_digits_where_the_type_can() {
    let text = r#"{"field": [123456789012345678901234567890, 12345678901234567.89]}"#;
    let (wide, raw) = read::<Field<(u128, Box<RawValue>)>>(text).unwrap().field;
    assert_eq!((wide, raw.get()), (123_456_789_012_345_678_901_234_567_890, "12345678901234567.89"));
}

#[test]
fn payload_that_would_arrive_changed_or_unreadable_is_refused_with_the_reason() {
    #[derive(Serialize, Deserialize)]
    struct Forgetful {
        #[serde(skip_serializing)]
        #[expect(dead_code, reason = "it is never written")]
        id: u8,
    }
    fn refusal<T: Serialize + DeserializeOwned>(field: T) -> String {
        to_value(&Field { field }).unwrap_err().0
    }
    let deep = (0..200).fold(json!(1), |inner, _| json!([inner]));
    for (refusal, reason) in [
        (refusal(Some(f64::INFINITY)), "contains inf"),
        (refusal(vec![Shape::Line(1.0, f32::NAN)]), "contains NaN"),
        (refusal("a\0b".to_owned()), "NUL"),
        (refusal(BTreeMap::from([('\0', 1)])), "NUL"),
        (refusal(Some(None::<u8>)), "`Some(None)`"),
        (refusal(vec![Some(json!(1)), Some(Value::Null)]), "`Some(None)`"),
        (refusal(u128::MAX), "wider than 64 bits"),
        (refusal(BTreeMap::from([((1, 2), 3)])), "key must be a string"),
        (refusal(Forgetful { id: 1 }), "cannot be deserialized from its own JSON: missing field `id`"),
        (refusal(deep), "recursion limit"),
    ] {
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
#[expect(clippy::option_option, reason = "it is what is tested")]
fn nested_option_is_accepted_wherever_it_reads_back_equal() {
    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Patch {
        #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "present")]
        name: Option<Option<u8>>,
    }
    fn present<'de, D: serde::Deserializer<'de>>(field: D) -> Result<Option<Option<u8>>, D::Error> {
        Option::deserialize(field).map(Some)
    }
    assert_reads_back([None, Some(None), Some(Some(1))].map(|name| Patch { name }));
    assert_reads_back((
        None::<Option<u8>>,
        Some(Some(1)),
        Some(vec![None::<u8>]),
        Some(json!({ "a": null })),
    ));
}
