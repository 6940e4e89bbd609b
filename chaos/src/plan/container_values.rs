//! Reads the container settings that descriptions and Compose files share: host names, addresses and paths in images.

use core::net::Ipv4Addr;

use super::raw::RawEntry;
use super::reader::Reader;
use super::yaml::YamlNode;
use crate::name::is_reserved;

/// Whether this is a valid host name.
pub(in crate::plan) fn is_host_name(name: &str) -> bool {
    let is_label = |label: &str| !label.is_empty() && crate::name::client_dir_name(label) == label;
    name.len() <= 64 && name.split('.').all(is_label)
}

/// Whether a service may have this name, which must not clash with servers or paxosctl's own nodes.
pub(in crate::plan) fn is_free_name(name: &str) -> bool {
    let is_taken = is_reserved(name) || ["reader", "paxosctl"].contains(&name);
    !is_taken && is_host_name(name) && !name.contains('.')
}

/// Parses an absolute path in the image, without a trailing `/`.
pub(super) fn path_in_image(reader: &mut Reader, node: &YamlNode) -> Option<String> {
    path_in_image_at(reader, node.text().unwrap_or_default(), node)
}

/// Like `path_in_image`, for a part of a node's text.
pub(super) fn path_in_image_at(
    reader: &mut Reader,
    input: &str,
    node: &YamlNode,
) -> Option<String> {
    let path = input.trim().trim_end_matches('/');
    if path.starts_with('/') && !path.contains(':') {
        return Some(path.to_owned());
    }
    let help = match path.split_once(':') {
        Some((from, to)) => {
            format!("to mount a file of this machine, write mounts: {{{to}: {from}}}")
        }
        None => "write an absolute path, such as /data".to_owned(),
    };
    let message = format!("`{input}` is not an absolute path in the image");
    reader.error(node.span, message, help);
    None
}

pub(super) fn host_name(reader: &mut Reader, node: &YamlNode) -> Option<String> {
    let name = node.text().unwrap_or_default().trim();
    if !is_host_name(name) {
        let message = format!("{} is not a valid host name", node.describe());
        let help = "use up to 64 letters, digits, `-`, `_` and `.`";
        reader.error(node.span, message, help);
        return None;
    }
    Some(name.to_owned())
}

pub(super) fn read_address(reader: &mut Reader, raw_entry: RawEntry) -> Option<Ipv4Addr> {
    let text = reader.text(raw_entry)?;
    let address = text.trim().parse::<Ipv4Addr>().ok();
    let address = address.filter(|address| matches!(address.octets()[0], 1..=126 | 128..=223));
    if address.is_none() {
        let message = format!("`{text}` is not a unicast IPv4 address");
        let help = "write an address such as 172.20.0.11";
        reader.error(raw_entry.value.span, message, help);
    }
    address
}
