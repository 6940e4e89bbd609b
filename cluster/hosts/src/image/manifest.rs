//! Manifests and lists of them, as the OCI image specification and Docker's schema 2 have them.

use std::collections::BTreeMap;

use paxosctl_text::clip;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::error::some_of;
use super::stream::{digest_of, hex_of};
use super::{Cause, ImageError, Result};

/// How many lists may lie between a name and its manifest.
const MOST_LISTS: usize = 4;

/// A manifest or a list of manifests.
#[derive(Deserialize)]
pub(super) struct Document {
    pub manifests: Option<Vec<Descriptor>>,
    config: Option<Descriptor>,
    layers: Option<Vec<Descriptor>>,
}

/// What one document says of another, or of a layer.
#[derive(Deserialize)]
pub(super) struct Descriptor {
    pub digest: String,
    pub size: u64,
    pub platform: Option<Platform>,
    pub annotations: Option<BTreeMap<String, String>>,
}

/// The kind of machine that an image is for.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Platform {
    os: String,
    architecture: String,
    variant: Option<String>,
}

/// The image for this machine.
pub(super) struct Manifest {
    /// The configuration itself, checked against its digest.
    pub config: Vec<u8>,
    pub layers: Vec<Descriptor>,
}

/// What a digest is asked for as. Registries keep the two apart.
#[derive(Clone, Copy)]
pub(super) enum Kind {
    Manifest,
    Blob,
}

pub(super) fn parse<T: DeserializeOwned>(what: &str, bytes: &[u8]) -> Result<T> {
    serde_json::from_slice(bytes).map_err(|error| {
        let error = clip(&error.to_string(), 200);
        Cause::Content.because(format!("its {what} cannot be read: {error}"))
    })
}

impl Document {
    pub fn list(manifests: Vec<Descriptor>) -> Document {
        Document {
            manifests: Some(manifests),
            config: None,
            layers: None,
        }
    }

    /// Follows lists to the manifest for this machine. `read` gets digests of the right form only.
    pub fn resolve(mut self, read: impl Fn(Kind, &str) -> Result<Vec<u8>>) -> Result<Manifest> {
        let checked = |kind, digest: &str| {
            hex_of(digest)?;
            let bytes = read(kind, digest)?;
            check(digest, &digest_of(&bytes))?;
            Ok::<_, ImageError>(bytes)
        };
        for _ in 0..MOST_LISTS {
            let Some(list) = &self.manifests else { break };
            self = parse("manifest", &checked(Kind::Manifest, &choose(list)?.digest)?)?;
        }
        let config = self.config.ok_or_else(|| {
            Cause::Content.because("its manifest is neither OCI's nor Docker's schema 2")
        })?;
        Ok(Manifest {
            config: checked(Kind::Blob, &config.digest)?,
            layers: self.layers.unwrap_or_default(),
        })
    }
}

/// Fails unless the bytes that were `promised` are those that were `found`.
pub(super) fn check(promised: &str, found: &str) -> Result<()> {
    if promised == found {
        return Ok(());
    }
    let promised = clip(promised, 80);
    Err(Cause::Content.because(format!(
        "it is damaged: what should have the digest {promised} has {found}"
    )))
}

/// Of several variants the lowest, which asks the least of the processor.
fn choose(list: &[Descriptor]) -> Result<&Descriptor> {
    let fitting = list
        .iter()
        .filter(|entry| entry.platform.as_ref().is_none_or(Platform::fits));
    let best = fitting.min_by_key(|entry| match &entry.platform {
        Some(platform) => (false, platform.variant.clone()),
        None => (true, None),
    });
    best.ok_or_else(|| for_others(list.iter().filter_map(|entry| entry.platform.as_ref())))
}

/// The refusal of an image that exists for these platforms only.
pub(super) fn for_others<'a>(platforms: impl IntoIterator<Item = &'a Platform>) -> ImageError {
    // Signatures and attestations are listed as `unknown/unknown`.
    let real = platforms.into_iter().filter(|it| it.os != "unknown");
    let names = some_of(real.map(|it| match &it.variant {
        Some(variant) => format!("{}/{}/{variant}", it.os, it.architecture),
        None => format!("{}/{}", it.os, it.architecture),
    }));
    Cause::Content.because(match names.is_empty() {
        true => "its list of manifests names no image".into(),
        false => format!(
            "this machine needs linux/{}, and the image is there only for {names}",
            architecture()
        ),
    })
}

impl Platform {
    /// What an image does not say is taken to fit.
    pub fn fits(&self) -> bool {
        ["", "linux"].contains(&&*self.os) && ["", architecture()].contains(&&*self.architecture)
    }
}

/// This machine's processor, by the names that images use.
fn architecture() -> &'static str {
    match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "x86" => "386",
        "aarch64" => "arm64",
        "powerpc64" => "ppc64le",
        "loongarch64" => "loong64",
        same => same,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn chosen(platforms: &[(&str, &str, Option<&str>)]) -> Result<u64> {
        let entries = platforms.iter().zip(0..).map(|((os, cpu, variant), at)| {
            let platform = json!({"os": os, "architecture": cpu, "variant": variant});
            serde_json::from_value(json!({"digest": "", "size": at, "platform": platform})).unwrap()
        });
        choose(&entries.collect::<Vec<_>>()).map(|entry| entry.size)
    }

    #[test]
    fn the_plainest_image_for_this_machine_is_chosen() {
        let own = architecture();
        let list = [
            ("windows", own, None),
            ("linux", own, Some("v3")),
            ("linux", own, None),
        ];
        assert_eq!(chosen(&list), Ok(2));
    }

    #[test]
    fn a_refusal_names_the_machines_that_there_are_images_for() {
        let list = [
            ("linux", "mips", Some("v7")),
            ("unknown", "unknown", None),
            ("linux", "sparc", None),
        ];
        let words = chosen(&list).unwrap_err().to_string();
        assert!(words.ends_with("for linux/mips/v7, linux/sparc"), "{words}");
    }
}
