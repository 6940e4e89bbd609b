//! Chooses the image of a service: one that the user gives, a local build, an archive, or a name to pull.

use std::path::Path;

use super::Import;
use super::file::{Service, display_path, entry, text};
use super::load::DEFAULT_NAMES;
use crate::plan::reader::Reader;
use crate::plan::shell_path;
use crate::system::LocalImage;

/// Whether an image reference is the path of an archive or an OCI layout, which may be followed by `:TAG`.
pub(super) fn is_path(image: &str) -> bool {
    let path = file_part(image);
    let endings = [".tar", ".tar.gz", ".tgz", ".tar.zst"];
    matches!(path.split('/').next(), Some("" | "." | ".."))
        || endings.iter().any(|ending| path.ends_with(ending))
}

fn file_part(image: &str) -> &str {
    let image = image.split("@sha256:").next().unwrap_or(image);
    image.split(':').next().unwrap_or(image)
}

pub(super) fn has_build(service: &Service) -> bool {
    entry(service.config, "build").is_some()
}

/// Whether `pull_policy` asks for the registry's image even if the engine has an image of that name.
pub(super) fn refreshes_image(service: Service) -> bool {
    let policy = text(service.config, "pull_policy").unwrap_or_default();
    ["always", "daily", "weekly"].contains(&policy) || policy.starts_with("every_")
}

impl<'a> Import<'a> {
    /// The image that the user gave for a service.
    pub(super) fn given_image(&self, service: &str) -> Option<String> {
        let mut given = self.images.iter().rev();
        let (_, image) = given.find(|((name, _), _)| *name == service)?;
        Some(match !is_path(image) && self.here.join(image).is_file() {
            true => format!("./{image}"),
            false => (*image).to_owned(),
        })
    }

    /// The name under which Compose builds or pulls a service's image.
    fn image_name(&self, service: Service) -> Option<String> {
        let built = || format!("{}-{}", self.file.project_name(), service.name).to_lowercase();
        let named = text(service.config, "image").map(str::to_owned);
        named.or_else(|| has_build(&service).then(built))
    }

    /// The service that builds this service's image. Often one service has `build`, and the others only name its image.
    fn builder(&self, service: Service<'a>) -> Option<Service<'a>> {
        let mut all = [service].into_iter().chain(self.file.services());
        all.find(|other| has_build(other) && self.image_name(*other) == self.image_name(service))
    }

    /// The `docker compose build` command for the project, without services.
    fn build_command(&self) -> String {
        let files = self.file.paths.iter().map(|path| display_path(path));
        let files: Vec<String> = files.collect();
        let found_by_default = DEFAULT_NAMES.iter().find(|name| Path::new(name).exists());
        let mut words = vec!["docker".to_owned(), "compose".to_owned()];
        if found_by_default.is_none_or(|name| files != [*name]) {
            words.extend(
                files
                    .into_iter()
                    .flat_map(|file| ["-f".to_owned(), shell_path(file)]),
            );
        }
        words.join(" ") + " build"
    }
}

/// The image reference of a service, and where to look for it before a registry.
pub(super) fn service_image<'a>(
    reader: &mut Reader,
    service: Service<'a>,
    import: &Import<'a>,
) -> (Option<String>, Option<LocalImage>) {
    let builder = import.builder(service);
    let given = import.given_image(service.name);
    if let Some(given) = given.or_else(|| import.given_image(builder?.name)) {
        return (Some(given), None);
    }
    let Some(image) = import.image_name(service) else {
        let message = format!(
            "the service `{}` has neither `image` nor `build`",
            service.name
        );
        let help = "add one, such as image: redis:7";
        reader.error(service.key.span, message, help);
        return (None, None);
    };
    if let Some(named) = entry(service.config, "image").filter(|_| is_path(&image)) {
        let dir = &import.file.scope(named.value).dir;
        return (Some(archive_path(reader, image, dir, import.here)), None);
    }
    let forbids_pull =
        |service: &Service| matches!(text(service.config, "pull_policy"), Some("never" | "build"));
    let names_engine = image.starts_with("docker:") || image.starts_with("podman:");
    if names_engine || image.contains('@') || builder.is_none() && refreshes_image(service) {
        return (Some(image), None);
    }
    let mut local = LocalImage {
        names: vec![image.clone()],
        build: None,
        pull: !forbids_pull(&service) && !builder.as_ref().is_some_and(forbids_pull),
    };
    if let Some(builder) = builder {
        local.build = Some(format!("{} {}", import.build_command(), builder.name));
        if text(builder.config, "image").is_none() {
            // The name that podman-compose and Compose 1 give it.
            let name = format!("{}_{}", import.file.project_name(), builder.name);
            local.names.push(name.to_lowercase());
            // A registry's image with this name has nothing to do with the project.
            local.pull = false;
        }
    }
    (Some(image), Some(local))
}

/// Makes an archive's path relative to the Compose file's directory `dir`. A path that exists relative to the
/// description's directory `here` keeps that meaning, which released versions gave it.
fn archive_path(reader: &mut Reader, image: String, dir: &Path, here: &Path) -> String {
    let [by_file, by_description] = [dir, here].map(|dir| dir.join(file_part(&image)));
    let (found, used) = (by_file.canonicalize(), by_description.canonicalize());
    let Ok(used) = used else {
        return match dir == here {
            true => image,
            false => crate::plan::files::absolute(&dir.join(image))
                .display()
                .to_string(),
        };
    };
    if let Some(found) = found.ok().filter(|found| *found != used) {
        reader.errors.note(format!(
            "the image {image} is read from {}, not from {} next to the Compose file; an absolute path \
             chooses the other one",
            display_path(&used),
            display_path(&found)
        ));
    }
    image
}
