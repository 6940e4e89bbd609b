//! Tracks the upgrades of the nodes. A node applies them at its next start.

use std::collections::BTreeMap;

use paxosctl_engine::fault::Upgrade;
use paxosctl_engine::passwords::references;
use paxosctl_engine::plan::Plan;
use paxosctl_engine::system::{Deployment, Description, SecretReference, ServerSpec};

use super::NodeMap;
use crate::backend::external::error::StartError;
use crate::images::local;
use crate::redact;

/// The servers of a plan on the release with which they start.
pub(super) fn initial(plan: &Plan, description: &Description) -> BTreeMap<String, Deployment> {
    let deploy = |server: String| {
        let mut deployment = Deployment::default();
        deployment.apply(description, &server, None, &plan.release.upgrade());
        (server, deployment)
    };
    plan.servers().into_iter().map(deploy).collect()
}

impl NodeMap {
    pub fn deployment(&self, node: &str) -> Deployment {
        self.deployments.get(node).cloned().unwrap_or_default()
    }

    /// A node's launch specification after its upgrades.
    ///
    /// # Errors
    /// The description does not mark the program that an upgrade replaces.
    pub fn deployed_spec(&self, node: &str) -> Result<ServerSpec, StartError> {
        let spec = self.deployment(node).spec(&self.description, node);
        spec.map_err(|unmarked| StartError::Description(unmarked.to_string()))
    }

    /// Upgrades a node, or one of its processes.
    ///
    /// # Errors
    /// The upgrade is impossible, for this reason, and nothing has changed.
    pub fn upgrade(
        &mut self,
        node: &str,
        process: Option<&str>,
        upgrade: &Upgrade,
    ) -> Result<(), String> {
        let description = &self.description;
        if !self.is_server(node) && !description.sidecars.contains_key(node) {
            return Err("only servers and sidecars can be upgraded".to_owned());
        }
        let old = self.deployment(node);
        let mut new = old.clone();
        new.apply(description, node, process, upgrade);
        new.spec(description, node)
            .map_err(|unmarked| unmarked.to_string())?;
        self.check_variables(&new.env)?;
        if new.image != old.image {
            if description.server_spec(node).container.image.is_none() {
                return Err("it does not run from an image".to_owned());
            }
            if process.is_some() {
                return Err("it shares its image with the server's other processes".to_owned());
            }
        }
        // A run has fetched its images. The `restart` command has put its image into the cache.
        if let Some(name) = &new.image
            && !self.images.contains_key(name)
        {
            let image = local::get(name, description).map_err(|failure| failure.to_string())?;
            self.images.insert(name.clone(), image);
        }
        self.deployments.insert(node.to_owned(), new);
        Ok(())
    }

    /// Checks that the secrets of a plan's upgrades are set, and masks their passwords from now on.
    ///
    /// # Errors
    /// A secret is not set.
    pub fn check_secrets(&self, plan: &Plan) -> Result<(), String> {
        let mut upgrades = plan.upgrades().into_iter();
        upgrades.try_for_each(|upgrade| self.check_variables(&upgrade.env))
    }

    fn check_variables(&self, env: &BTreeMap<String, String>) -> Result<(), String> {
        if !env.is_empty() {
            redact::register(&self.description.with_variables(env));
        }
        let mut all = env.values().flat_map(|text| references(text));
        match all.find(|reference| redact::secret(reference, &self.description).is_none()) {
            Some(reference) => Err(SecretReference::parse(reference).describe_missing()),
            None => Ok(()),
        }
    }
}
