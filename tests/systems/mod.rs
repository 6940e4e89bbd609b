//! External systems: the built-in plans, real databases, and slow or starved servers.

mod database_durability;
mod dependency_order;
pub mod external_systems;
mod slow_systems;
mod starvation;
