//! JSON, the encoding of states that is built in.

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::{DataFormat, JSON, ObjectState};

/// Encodes the data of a state as JSON.
///
/// ```
/// use mainspring::object::{JsonSerializeState, ObjectState};
///
/// let state = ObjectState::new([1, 2]).json_serialize();
/// assert_eq!(*state.data, b"[1,2]");
/// assert_eq!(*state.format, ["JSON"]);
/// ```
pub trait JsonSerializeState: Sized {
    /// Encodes the data, and pushes `"JSON"` onto the format.
    ///
    /// # Errors
    ///
    /// If JSON cannot express the data, such as a map whose keys are arrays.
    fn try_json_serialize(self) -> Result<ObjectState, serde_json::Error>;

    /// Encodes the data, and pushes `"JSON"` onto the format.
    ///
    /// # Panics
    ///
    /// If JSON cannot express the data.
    #[track_caller]
    fn json_serialize(self) -> ObjectState {
        self.try_json_serialize().expect("JSON cannot express the state")
    }
}

impl<T: Serialize> JsonSerializeState for ObjectState<T> {
    fn try_json_serialize(mut self) -> Result<ObjectState, serde_json::Error> {
        let data = serde_json::to_vec(&self.data)?;
        self.format.push(JSON);
        Ok(self.with_data(data.into()))
    }
}

/// Decodes the data of a state from JSON.
///
/// ```
/// use mainspring::object::{JsonDeserializeError, JsonDeserializeState, JsonSerializeState, ObjectState};
///
/// let state = ObjectState::new([1, 2]).json_serialize();
/// assert_eq!(state.clone().try_json_deserialize::<Vec<u8>>()?.data, [1, 2]);
/// std::assert_matches!(state.try_json_deserialize::<String>(), Err(JsonDeserializeError::Json(_)));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub trait JsonDeserializeState: Sized {
    /// Decodes the data, and pops `"JSON"` from the format.
    ///
    /// # Errors
    ///
    /// If the last name of the format is another one, or the data is no `T`.
    fn try_json_deserialize<T: DeserializeOwned>(
        self,
    ) -> Result<ObjectState<T>, JsonDeserializeError>;

    /// Decodes the data, and pops `"JSON"` from the format.
    ///
    /// # Panics
    ///
    /// If the last name of the format is another one, or the data is no `T`.
    #[track_caller]
    fn json_deserialize<T: DeserializeOwned>(self) -> ObjectState<T> {
        self.try_json_deserialize().expect("the state cannot be decoded")
    }
}

impl JsonDeserializeState for ObjectState {
    fn try_json_deserialize<T: DeserializeOwned>(
        mut self,
    ) -> Result<ObjectState<T>, JsonDeserializeError> {
        if !self.format.pop(JSON) {
            return Err(JsonDeserializeError::WrongFormat(self.format));
        }
        let data = serde_json::from_slice(&self.data).map_err(JsonDeserializeError::Json)?;
        Ok(self.with_data(data))
    }
}

impl ObjectState {
    /// Decodes the data from JSON, and leaves the state as it is. The value may borrow from the state.
    ///
    /// ```
    /// use mainspring::object::{JsonSerializeState, ObjectState};
    ///
    /// let state = ObjectState::new("ready").json_serialize();
    /// assert!(state.json::<u32>().is_err());
    /// assert_eq!(state.json::<&str>()?, "ready");
    /// # Ok::<(), Box<dyn std::error::Error>>(())
    /// ```
    ///
    /// # Errors
    ///
    /// If the last name of the format is not `"JSON"`, or the data is no `T`.
    pub fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T, JsonDeserializeError> {
        if self.format.last().is_none_or(|name| name != JSON) {
            return Err(JsonDeserializeError::WrongFormat(self.format.clone()));
        }
        serde_json::from_slice(&self.data).map_err(JsonDeserializeError::Json)
    }
}

/// Why a state was not decoded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum JsonDeserializeError {
    /// The state has this format, whose last name is not `"JSON"`.
    #[error("the state has the format {0:?}, not JSON")]
    WrongFormat(DataFormat),
    /// The data is no JSON, or of another type.
    #[error("the state cannot be decoded: {0}")]
    Json(#[source] serde_json::Error),
}
