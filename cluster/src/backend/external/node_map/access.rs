//! Passes the login and TLS settings of a description to clients and probes.

use std::ffi::OsString;
use std::path::PathBuf;

use paxosctl_engine::system::{ClientAccess, Command, Description, ProtocolSpec, ReadinessProbe};
use paxosctl_engine::workload::ModelExt;

use super::{ExpandError, NodeMap, ProcessShare};
use crate::backend::external::error::StartError;
use crate::clients::creation::NO_CLIENT_ENV;
use crate::clients::login::{DATABASE_ENV, PASSWORD_ENV, USER_ENV};
use crate::clients::probes::negative_answer;
use crate::clients::tls::{CA_ENV, CERT_ENV, ENABLE_ENV, KEY_ENV, SERVER_NAME_ENV};

pub const LOGIN_HELP: &str = "\n  = help: set `user`, `password`, `database` and `tls` under `clients`, or beside `use` in a plan";

/// The TLS files of the clients and of the parts, each with the variable that holds its path.
pub(super) fn tls_files(description: &Description) -> Vec<(&'static str, PathBuf)> {
    let parts = description.server_groups.iter().flat_map(|role| &role.part);
    let all = parts.map(|part| &part.access);
    let all = all.chain([&description.client_access]);
    Vec::from_iter(all.flat_map(|access| files_of(access, description)))
}

fn files_of(access: &ClientAccess, description: &Description) -> Vec<(&'static str, PathBuf)> {
    let tls = access.tls.clone().unwrap_or_default();
    let files = [(CA_ENV, tls.ca), (CERT_ENV, tls.cert), (KEY_ENV, tls.key)];
    let files = files.into_iter().filter_map(|(variable, path)| {
        let path = path?;
        let path = description.here.join(path.trim_start_matches("{here}/"));
        Some((variable, path.canonicalize().unwrap_or(path)))
    });
    files.collect()
}

impl NodeMap {
    /// The variables that configure the client or a probe at a node. Other commands get none.
    ///
    /// # Errors
    /// A variable that `{secret:NAME}` refers to is not set.
    pub fn access_env(
        &self,
        command: &Command,
        node: &str,
    ) -> Result<Vec<(OsString, OsString)>, ExpandError> {
        let role = self.description.role_of(node).unwrap_or_default();
        let mut env: Vec<(OsString, OsString)> = Vec::new();
        if let Some(protocol) = ProtocolSpec::from_command(command)
            && (role.is_internal || Some(protocol) != self.client_protocol())
        {
            env.push((NO_CLIENT_ENV.into(), "1".into()));
        }
        // A part's commands connect with its own login.
        let part =
            (role.part).filter(|part| role.is_internal || part.access != ClientAccess::default());
        let is_part = part.is_some();
        let access = part.map_or_else(
            || self.description.client_access.clone(),
            |part| part.access,
        );
        let connects = || {
            (is_part && ProtocolSpec::from_command(command).is_some())
                || self.acts_as_client(command, node)
        };
        if access == ClientAccess::default() || !connects() {
            return Ok(env);
        }
        let files = files_of(&access, &self.description).into_iter();
        let fill = |text: &str| self.fill(text, node, ProcessShare::WHOLE);
        for (name, text) in &access.env {
            env.push((name.into(), fill(text)?.into()));
        }
        let server_name = access.tls.as_ref().and_then(|tls| tls.server_name.clone());
        for (name, value) in [
            (USER_ENV, access.user),
            (PASSWORD_ENV, access.password),
            (DATABASE_ENV, access.database),
            (ENABLE_ENV, access.tls.map(|_| "1".to_owned())),
            (SERVER_NAME_ENV, server_name),
        ] {
            let value = match value {
                Some(value) if value.contains("{secret:") => fill(&value)?,
                Some(literal) => literal,
                None => continue,
            };
            env.push((name.into(), value.into()));
        }
        env.extend(files.map(|(name, path)| (name.into(), path.into())));
        Ok(env)
    }

    /// The protocol of the built-in client, if the run uses one.
    fn client_protocol(&self) -> Option<&'static ProtocolSpec> {
        if self.workload.spec().runs_commands {
            return None;
        }
        ProtocolSpec::from_command(&self.description.client)
    }

    /// Whether a command talks to the servers as clients do. A built-in probe of another protocol talks to another
    /// service, such as the etcd of a PostgreSQL cluster, and must not get the clients' login.
    fn acts_as_client(&self, command: &Command, node: &str) -> bool {
        let system = &self.description;
        let protocols = [command, &system.client].map(ProtocolSpec::from_command);
        match protocols {
            [Some(probe), Some(client)] => probe == client,
            _ if system.sidecars.contains_key(node) => false,
            [Some(_), None] => true,
            [None, _] => {
                let leader = system.leader.as_ref().map(|leader| &leader.run);
                let ready = system.server_spec(node).ready;
                let role = system.role_of(node).unwrap_or_default();
                let probes = [
                    leader,
                    system.position.as_ref(),
                    role.leader.as_ref(),
                    role.position.as_ref(),
                ];
                system.client == *command
                    || system.is_operator_command(command)
                    || probes.contains(&Some(command))
                    || ready.contains(&ReadinessProbe::Run(command.clone()))
            }
        }
    }
}

/// The error for a probe whose login was refused.
pub fn refused_probe(probe: &str, reason: &str) -> StartError {
    let reason = negative_answer(reason).unwrap_or(reason);
    StartError::Description(format!("{probe} cannot connect: {reason}{LOGIN_HELP}"))
}
