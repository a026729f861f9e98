//! One table of a configuration file whose keys are divided between two structs.

use std::borrow::{Borrow, BorrowMut};
use std::fmt;
use std::marker::PhantomData;

use serde::de::value::{self, MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer as _, MapAccess, SeqAccess, Visitor,
};
use serde::{Deserialize, Deserializer};
use serde_json::{Map, Value};

/// A table with the keys of `Base` and those of `Extra`, for when `Base` is a released struct that may not gain a field.
///
/// Unlike `#[serde(flatten)]`, it refuses unknown keys, and an error keeps its position in the file. Both types must be
/// structs that derive `Deserialize`, and every field of `Extra` must be optional.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
#[doc(hidden)]
pub struct Extended<Base, Extra> {
    pub base: Base,
    pub extra: Extra,
}

type Keys = &'static [&'static str];

impl<Base, Extra: Default> From<Base> for Extended<Base, Extra> {
    fn from(base: Base) -> Self {
        Self { base, extra: Extra::default() }
    }
}

impl<Base, Extra> Borrow<Base> for Extended<Base, Extra> {
    fn borrow(&self) -> &Base {
        &self.base
    }
}

impl<Base, Extra> BorrowMut<Base> for Extended<Base, Extra> {
    fn borrow_mut(&mut self) -> &mut Base {
        &mut self.base
    }
}

impl<'de, Base: DeserializeOwned, Extra: DeserializeOwned + Default> Deserialize<'de>
    for Extended<Base, Extra>
{
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(TableVisitor(PhantomData))
    }
}

struct TableVisitor<Base, Extra>(PhantomData<(Base, Extra)>);

impl<'de, Base: DeserializeOwned, Extra: DeserializeOwned + Default> Visitor<'de>
    for TableVisitor<Base, Extra>
{
    type Value = Extended<Base, Extra>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a table")
    }

    fn visit_map<A: MapAccess<'de>>(self, table: A) -> Result<Self::Value, A::Error> {
        let mut entries = BaseEntries {
            table,
            keys: KnownKey { of_base: keys_of::<Base>(), of_extra: keys_of::<Extra>() },
            set_aside: Map::new(),
            extra: Extra::default(),
        };
        let base = Base::deserialize(MapAccessDeserializer::new(&mut entries))?;
        Ok(Extended { base, extra: entries.extra })
    }

    /// Serde also reads a struct from the list of its values.
    fn visit_seq<A: SeqAccess<'de>>(self, values: A) -> Result<Self::Value, A::Error> {
        Base::deserialize(SeqAccessDeserializer::new(values)).map(Extended::from)
    }
}

/// Passes on the entries of the base, and reads the others into `extra`.
struct BaseEntries<A, Extra> {
    table: A,
    keys: KnownKey,
    set_aside: Map<String, Value>,
    extra: Extra,
}

impl<'de, A: MapAccess<'de>, Extra: DeserializeOwned> MapAccess<'de> for BaseEntries<A, Extra> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(key) = self.table.next_key_seed(self.keys)? {
            if self.keys.of_base.contains(&key.as_str()) {
                return seed.deserialize(key.into_deserializer()).map(Some);
            }
            let value = ExtraValue { key, set_aside: &mut self.set_aside, extra: PhantomData };
            self.extra = self.table.next_value_seed(value)?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.table.next_value_seed(seed)
    }
}

/// Reads a key that one of the two structs has.
#[derive(Clone, Copy)]
struct KnownKey {
    of_base: Keys,
    of_extra: Keys,
}

impl<'de> DeserializeSeed<'de> for KnownKey {
    type Value = String;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<String, D::Error> {
        let key = String::deserialize(deserializer)?;
        let known = [self.of_base, self.of_extra].concat();
        if known.contains(&key.as_str()) {
            return Ok(key);
        }
        Err(D::Error::custom(format!("unknown field `{key}`, expected one of `{}`", known.join("`, `"))))
    }
}

/// Adds one value to those that were set aside, and reads `Extra` from all of them. Doing that for each value, and not
/// once at the end of the table, makes an error point at the value that caused it.
struct ExtraValue<'a, Extra> {
    key: String,
    set_aside: &'a mut Map<String, Value>,
    extra: PhantomData<Extra>,
}

impl<'de, Extra: DeserializeOwned> DeserializeSeed<'de> for ExtraValue<'_, Extra> {
    type Value = Extra;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Extra, D::Error> {
        self.set_aside.insert(self.key, Value::deserialize(deserializer)?);
        Extra::deserialize(&*self.set_aside).map_err(D::Error::custom)
    }
}

/// The keys of a struct, which its derived `Deserialize` tells the deserializer before it reads anything.
fn keys_of<T: DeserializeOwned>() -> Keys {
    let mut keys: Keys = &[];
    drop(T::deserialize(KeyRecorder(&mut keys))); // it always fails
    keys
}

struct KeyRecorder<'a>(&'a mut Keys);

impl<'de> Deserializer<'de> for KeyRecorder<'_> {
    type Error = value::Error;

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        keys: Keys,
        visitor: V,
    ) -> Result<V::Value, value::Error> {
        *self.0 = keys;
        self.deserialize_any(visitor)
    }

    fn deserialize_any<V: Visitor<'de>>(self, _visitor: V) -> Result<V::Value, value::Error> {
        Err(value::Error::custom("there are no values"))
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map enum identifier ignored_any
    }
}
