//! The options for Compose files, which `up` and `system new --from` share.

use std::path::PathBuf;

use clap::Args;
use paxosctl_engine::plan::ComposeProject;

#[derive(Debug, Default, Args)]
pub struct ComposeOptions {
    /// Enable a Compose profile; may be repeated [default: COMPOSE_PROFILES]
    #[arg(long = "profile", value_name = "NAME", value_delimiter = ',')]
    profiles: Vec<String>,
    /// Leave out these Compose services, such as grafana,prometheus
    #[arg(long, value_name = "SERVICE", value_delimiter = ',')]
    without: Vec<String>,
    /// Run a Compose service from this image instead: an archive from `docker save`, or an image name. SERVICE may be a
    /// list, such as kv1,kv2,kv3
    #[arg(long = "image", value_name = "SERVICE=FILE", value_parser = parse_image)]
    images: Vec<(String, String)>,
}

fn parse_image(text: &str) -> Result<(String, String), &'static str> {
    let pair = text.split_once('=');
    let pair = pair.filter(|(services, image)| !services.is_empty() && !image.is_empty());
    let (services, image) = pair.ok_or("expected SERVICE=FILE, such as kv=./kv.tar")?;
    Ok((services.to_owned(), image.to_owned()))
}

impl ComposeOptions {
    /// The project of these files, whose servers are `services`.
    pub fn project(&self, files: Vec<PathBuf>, services: &[String]) -> ComposeProject {
        let images = self.images.iter().flat_map(|(services, image)| {
            services
                .split(',')
                .map(|service| (service.to_owned(), image.clone()))
        });
        ComposeProject {
            files,
            services: services.to_vec(),
            profiles: self.profiles.clone(),
            without: self.without.clone(),
            images: images.collect(),
        }
    }
}
