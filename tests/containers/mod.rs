//! Container images and Compose projects.

mod compose_differential;
mod compose_files;
mod compose_runtime;
mod image_cache;
mod image_pull;
mod images;
mod upgrades;
