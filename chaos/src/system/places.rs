//! Placeholders: what `{ip}` and the like mean at one node.

use super::Description;
use crate::workload::Model;

/// The placeholder for `{`.
const BRACE: &str = "brace";

/// The text that is this one when its placeholders are filled in: `${i}` in a script from elsewhere means none.
pub fn literal(text: &str) -> String {
    text.replace('{', &format!("{{{BRACE}}}"))
}

/// A node as texts name it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Host {
    pub name: String,
    pub ip: String,
}

/// Where a text is filled in.
#[derive(Clone)]
pub struct Places<'a> {
    pub description: &'a Description,
    /// All servers, in their order.
    pub servers: &'a [Host],
    /// The node that the text is for.
    pub node: &'a Host,
    /// The node's directory.
    pub dir: &'a str,
    /// Of a client, the server that is its own.
    pub own: Option<&'a Host>,
    /// How many operations a client is to do at a time: `{concurrency}`.
    pub concurrency: u32,
    /// What the operations are about: `{workload}`.
    pub workload: Model,
    /// Looks up a variable of the caller's environment for `{secret:NAME}`.
    pub secret: &'a dyn Fn(&str) -> Option<String>,
}

impl Places<'_> {
    /// The text with its placeholders filled in. Braces that hold no placeholder are text.
    ///
    /// # Errors
    /// A secret that the caller's environment does not have, or a server that there is not.
    pub fn fill(&self, text: &str) -> Result<String, String> {
        self.fill_at(text, self.node, 0)
    }

    fn fill_at(&self, text: &str, node: &Host, depth: u8) -> Result<String, String> {
        let mut filled = String::with_capacity(text.len());
        let mut rest = text;
        while let Some(start) = rest.find('{') {
            filled.push_str(&rest[..start]);
            rest = &rest[start..];
            let word = rest.find('}').map(|end| &rest[1..end]);
            match word.map(|word| self.value(word, node, depth)).transpose()? {
                Some(Some(value)) => {
                    filled.push_str(&value);
                    rest = &rest[word.unwrap_or_default().len() + 2..];
                }
                _ => {
                    filled.push('{');
                    rest = &rest[1..];
                }
            }
        }
        filled.push_str(rest);
        Ok(filled)
    }

    /// What a word in braces means; `None` if it is no placeholder.
    fn value(&self, word: &str, node: &Host, depth: u8) -> Result<Option<String>, String> {
        let place = self
            .servers
            .iter()
            .position(|server| server.name == node.name);
        let addresses = |servers: &mut dyn Iterator<Item = &Host>, port: &str| {
            let all: Vec<String> = servers.map(|host| format!("{}:{port}", host.ip)).collect();
            all.join(",")
        };
        Ok(Some(match word {
            "name" => node.name.clone(),
            "ip" => node.ip.clone(),
            "dir" => self.dir.to_owned(),
            "concurrency" => self.concurrency.to_string(),
            "workload" => self.workload.word().to_owned(),
            "here" => self.description.here.display().to_string(),
            // A client has the number of none.
            "i" => place.map_or(0, |place| place + 1).to_string(),
            _ => {
                if let Some(program) = word.strip_prefix("program:") {
                    return Ok(Some(self.description.program(program)));
                }
                if let Some(list) = self.description.lists.get(word).filter(|_| depth < 4) {
                    let each = self.servers.iter();
                    let each = each.map(|server| self.fill_at(&list.each, server, depth + 1));
                    return Ok(Some(each.collect::<Result<Vec<_>, _>>()?.join(&list.join)));
                }
                if word == BRACE {
                    return Ok(Some("{".to_owned()));
                }
                if let Some(name) = word.strip_suffix(".ip") {
                    let server = self.servers.iter().find(|server| server.name == name);
                    return Ok(server.map(|server| server.ip.clone()));
                }
                let Some((kind, argument)) = word.split_once(':') else {
                    return Ok(None);
                };
                let is_port = argument.parse::<u16>().is_ok();
                match kind {
                    "servers" if is_port => addresses(&mut self.servers.iter(), argument),
                    "others" if is_port => {
                        let others = self.servers.iter();
                        addresses(
                            &mut others.filter(|server| server.name != node.name),
                            argument,
                        )
                    }
                    "server" if is_port => {
                        let own = self.own.unwrap_or(node);
                        format!("{}:{argument}", own.ip)
                    }
                    "secret" => (self.secret)(argument).ok_or_else(|| {
                        format!("the variable {argument} is not set; the description needs it")
                    })?,
                    _ => return Ok(None),
                }
            }
        }))
    }
}
