//! Brings a server in line with its upgrades before it starts.

use std::path::PathBuf;

use super::{Server, container};
use crate::backend::external::error::StartError;
use crate::backend::external::node_map::NodeMap;

impl Server {
    /// Applies the upgrades since the last start. Returns whether the image has changed, which needs a new host.
    ///
    /// # Errors
    /// The directories of the new image cannot be created.
    pub(super) fn apply_upgrades(&mut self, map: &NodeMap) -> Result<bool, StartError> {
        let deployment = map.deployment(&self.name);
        if deployment == self.deployment {
            return Ok(false);
        }
        let mut spec = map.deployed_spec(&self.name)?;
        let has_new_image = spec.container.image != self.spec.container.image;
        if has_new_image {
            self.rootfs = container::rootfs(&self.name, &spec, self.unused_layer(map), map)?;
        }
        container::apply_defaults(&mut spec, self.rootfs.as_ref());
        (self.spec, self.deployment) = (spec, deployment);
        Ok(has_new_image)
    }

    /// An empty layer: a new container keeps only the volumes. The old layer stays, since deleting it would block the run loop.
    fn unused_layer(&self, map: &NodeMap) -> PathBuf {
        let parent = map.layer(&self.name);
        let mut layers = (1..u32::MAX).map(|number| parent.join(format!("upgrade-{number}")));
        layers
            .find(|layer| !layer.exists())
            .expect("a directory has fewer entries")
    }
}
