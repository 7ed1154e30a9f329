//! Stores a field as Base64 of its binary form. As plain JSON, the series of a full source would exceed a record.

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use protocol::codec;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};

pub(super) fn serialize<T: Serialize, S: Serializer>(
    field: &T,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let bytes = codec::encode(field).map_err(ser::Error::custom)?;
    serializer.serialize_str(&STANDARD_NO_PAD.encode(bytes))
}

pub(super) fn deserialize<'de, T: DeserializeOwned, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<T, D::Error> {
    let text = String::deserialize(deserializer)?;
    let bytes = STANDARD_NO_PAD.decode(text).map_err(de::Error::custom)?;
    codec::decode(&bytes).map_err(de::Error::custom)
}
