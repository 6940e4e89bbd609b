//! Human-readable formatting of parts of a plan.

use std::fmt;

use super::Learned;
use crate::units::format_duration;

/// `learned by s1 after 30s and within 33s`
impl fmt::Display for Learned {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "learned by {}", self.by.join(","))?;
        if let Some(after) = self.after {
            write!(f, " after {}", format_duration(after))?;
        }
        if let Some(within) = self.within {
            let and = if self.after.is_some() { " and" } else { "" };
            write!(f, "{and} within {}", format_duration(within))?;
        }
        Ok(())
    }
}
