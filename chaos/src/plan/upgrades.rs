//! The programs, images and variables that a plan adds to those of its description.

use std::collections::BTreeSet;

use super::Plan;
use crate::fault::{CallFault, FaultEffect, Upgrade};
use crate::passwords::{Passwords, Sources, passwords_in_source};
use crate::system::Description;

impl Plan {
    /// The upgrades of the plan's restarts, as they are written.
    pub(super) fn restart_upgrades(&self) -> impl Iterator<Item = Upgrade> {
        self.effects().filter_map(|effect| match effect {
            FaultEffect::Upgrade(upgrade) => Some(upgrade),
            _ => None,
        })
    }

    /// What nodes run in place of their description's settings, from the start or after a restart.
    pub fn upgrades(&self) -> Vec<Upgrade> {
        let Some(description) = self.system.description() else {
            return Vec::new();
        };
        let written = self.restart_upgrades().chain([self.release.upgrade()]);
        let previous = description.previous.as_ref();
        let resolved = written.map(|upgrade| description.resolve(&upgrade, previous));
        Vec::from_iter(resolved.filter(|upgrade| *upgrade != Upgrade::default()))
    }

    /// The images that a run of the plan uses.
    pub fn images(&self) -> BTreeSet<String> {
        let described = self.system.description().map(Description::images);
        let upgrades = self.upgrades().into_iter();
        let upgraded = upgrades.filter_map(|upgrade| upgrade.image);
        described.into_iter().flatten().chain(upgraded).collect()
    }

    /// Edits the name of each image of the plan, including that of a previous release which it does not use.
    pub fn edit_images(&mut self, mut edit: impl FnMut(&mut String)) {
        let Some(description) = self.system.description_mut() else {
            return;
        };
        description.images_mut().for_each(&mut edit);
        let previous = description.previous.iter_mut();
        let previous = previous.filter_map(|previous| previous.upgrade.image.as_mut());
        let faults = self.faults.iter_mut();
        let upgraded = faults.filter_map(|fault| fault.spec.image_mut());
        previous.chain(upgraded).for_each(edit);
    }

    /// The description, and a variant for each restart that sets variables. Together they have all secrets of the plan.
    pub fn configurations(&self) -> Vec<Description> {
        let Some(description) = self.system.description() else {
            return Vec::new();
        };
        let upgrades = self.restart_upgrades();
        let variables = BTreeSet::from_iter(upgrades.map(|upgrade| upgrade.env));
        let variables = variables.iter().filter(|env| !env.is_empty());
        let variants = variables.map(|env| description.with_variables(env));
        variants.chain([description.clone()]).collect()
    }

    /// The passwords that the plan and its description contain in clear text, including those in forged responses.
    pub fn literal_passwords(&self) -> Passwords {
        let mut passwords = Passwords::new();
        for description in self.configurations() {
            passwords.add(&description, &|_| None);
        }
        for effect in self.effects() {
            if let FaultEffect::Responses(response)
            | FaultEffect::Call(CallFault::Respond(response)) = effect
            {
                let in_body = response.body.lines().flat_map(passwords_in_source);
                let found = in_body.chain(Sources::of(&response.headers).literals);
                found.for_each(|password| passwords.insert(&password));
            }
        }
        passwords
    }
}
