//! The stored form of a [`MountSource`]: its text in a description.

use crate::system::MountSource;

impl From<String> for MountSource {
    fn from(text: String) -> MountSource {
        MountSource::parse(&text)
    }
}

impl From<MountSource> for String {
    fn from(source: MountSource) -> String {
        source.to_string()
    }
}
