//! Container images: where they come from, and the cache in which they lie unpacked.
