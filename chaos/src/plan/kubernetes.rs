//! Recognizes Kubernetes manifests, which users pass where a plan, a description or a Compose file is expected.

use std::fs;
use std::path::Path;

use super::error::{Diagnostics, FileId, PlanErrors, SourceSpan};
use super::files;

/// The keys that every Kubernetes object has at its top level, and that no file of ours has.
const OBJECT_KEYS: [&str; 2] = ["apiVersion", "kind"];

/// Records an error if the lines are those of a manifest, and returns whether they are.
///
/// The lines are not parsed, since a manifest often has several documents, and a Helm template is not YAML at all.
pub(super) fn reject_manifest(lines: &[&str], file: FileId, errors: &mut Diagnostics) -> bool {
    let keys = Vec::from_iter(lines.iter().zip(1..).flat_map(|(text, line)| {
        let (name, _) = text.split_once(':')?;
        let key = name.trim_start_matches([' ', '\t', '-']);
        let column = 1 + name.len() - key.len();
        let key = key.trim_end();
        let is_key = !key.starts_with(['#', '{']);
        let span = SourceSpan {
            file,
            line,
            column,
            length: key.chars().count(),
        };
        is_key.then_some((key.trim_matches(['"', '\'']), span))
    }));
    let top_level = keys.iter().map(|(_, span)| span.column).min();
    let spans = OBJECT_KEYS.map(|wanted| {
        keys.iter()
            .find(|(key, span)| *key == wanted && Some(span.column) == top_level)
    });
    let [Some(_), Some((_, kind))] = spans else {
        return false;
    };
    let help = "write a system description with one role for each Deployment or StatefulSet: \
                see \"From Kubernetes manifests\" in docs/reference/containers.md";
    let message = "this is a Kubernetes manifest, which paxosctl does not import";
    errors.error_with_help(*kind, message, help);
    true
}

/// The error for the first manifest in a directory, or in the templates of a Helm chart.
pub(super) fn manifest_in(dir: &Path) -> Option<PlanErrors> {
    let dirs = [dir.to_owned(), dir.join("templates")];
    let entries = dirs.iter().flat_map(fs::read_dir).flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()));
    paths.retain(|path| {
        path.is_file()
            && path
                .extension()
                .is_some_and(|end| end == "yaml" || end == "yml")
    });
    paths.sort();
    paths.iter().find_map(|path| {
        let text = paxosctl_text::decode(files::read(path, files::MAX_FILE_BYTES).ok()?).ok()?;
        let mut errors = Diagnostics::new(path, &text);
        reject_manifest(&Vec::from_iter(text.lines()), FileId::PLAN, &mut errors);
        errors.finish(Some(())).err()
    })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::plan::parse_description;

    #[test]
    fn a_manifest_is_recognized_in_any_layout() {
        for text in [
            "apiVersion: apps/v1\nkind: Deployment\n",
            "# web\n---\nkind: Service\r\napiVersion: v1\r\n---\nkind: Pod\n",
            "{{- if .Values.web }}\napiVersion: v1\nkind: {{ .Values.kind }}\n{{- end }}\n",
            "  apiVersion: v1\n  kind: List\n  items: []\n",
            "- apiVersion: v1\n  kind: Pod\n",
            "{\n\t\"apiVersion\": \"v1\",\n\t\"kind\": \"Pod\"\n}\n",
        ] {
            let errors = parse_description(Path::new("web.yaml"), text).expect_err(text);
            assert_eq!(errors.errors.len(), 1, "{errors}");
            assert!(errors.to_string().contains("Kubernetes"), "{errors}");
        }
    }

    #[test]
    fn a_description_may_contain_a_manifest() {
        let text = "version: 1\nload: 'true'\nchecks: 'true'\nservers:\n  start: kv\n  ready: {tcp: 1}\n  files:\n    \
                    pod.yaml: |\n      apiVersion: v1\n      kind: Pod\n";
        parse_description(Path::new("kv.yaml"), text).expect("it is valid");
    }
}
