//! The serde names of an enum's variants, for use as keywords in plans.

use std::fmt;

use serde::Deserialize;
use serde::de::value::StrDeserializer;
use serde::de::{self, IntoDeserializer};

pub type VariantNames = &'static [&'static str];

/// Returns the serde names of an enum's variants in declaration order, so that no list is maintained by hand.
pub(super) fn variant_names<T: for<'a> Deserialize<'a>>() -> VariantNames {
    // Deserializing an unknown variant fails with the list of the known ones.
    let empty: StrDeserializer<ExpectedVariants> = "".into_deserializer();
    match T::deserialize(empty) {
        Err(ExpectedVariants(variant_names)) => variant_names,
        Ok(_) => &[],
    }
}

/// Deserialization error that captures the expected variant names.
#[derive(Debug)]
struct ExpectedVariants(VariantNames);

impl fmt::Display for ExpectedVariants {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "expected one of {}", self.0.join(", "))
    }
}

impl std::error::Error for ExpectedVariants {}

impl de::Error for ExpectedVariants {
    fn custom<T: fmt::Display>(_: T) -> ExpectedVariants {
        ExpectedVariants(&[])
    }

    fn unknown_variant(_: &str, expected: VariantNames) -> ExpectedVariants {
        ExpectedVariants(expected)
    }
}

#[cfg(test)]
mod tests {
    use paxosctl_faults::link::Distribution;

    use super::*;

    #[test]
    fn lists_variant_names() {
        let known = ["uniform", "normal", "exponential", "pareto"];
        assert_eq!(variant_names::<Distribution>(), known);
    }
}
