//! Generates Compose projects that combine several files, `include`, `extends`, tags and variables.

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::support::Workdir;

/// A service extends and depends on only the services before it, so there are no cycles.
pub const SERVICES: [&str; 4] = ["a", "b", "c", "d"];

/// The keys of a service, each with its possible values. `#` becomes a unique number, `@` the name of a variable, and
/// `%` a text that may refer to a variable.
///
/// Items that replace each other are spelled uniquely. Compose ignores an item that repeats an earlier item exactly, even
/// if a third has replaced it meanwhile; paxosctl follows the specification, in which the last item wins.
const SETTINGS: &[(&str, &[&str])] = &[
    ("command", &["'run % \"x y\"'", "[run, '%']", "null"]),
    ("entrypoint", &["start#", "[start, '%']"]),
    ("user", &["user#"]),
    ("working_dir", &["'/w%'"]),
    (
        "environment",
        &[
            "['@=%', 'E=%']",
            "{@: '%', E: 0#}",
            "[@]",
            "{@: null}",
            "{E: !reset null, @: '%'}",
        ],
    ),
    (
        "env_file",
        &[
            "one.env",
            "[two.env, one.env]",
            "[{path: two.env}, {path: none.env, required: false}]",
            "[{path: one.env, format: raw}]",
        ],
    ),
    (
        "ports",
        &[
            "['#:80']",
            "[81, '82:82']",
            "[{target: 82, published: '82'}]",
        ],
    ),
    (
        "volumes",
        &[
            "['./d#/../one.env:/v']",
            "['./d#/../two.env:/v:ro', './one.env:/v#']",
            "[{type: bind, source: ./two.env, target: /v, x-id: #}]",
        ],
    ),
    (
        "secrets",
        &[
            "[{source: key, x-id: #}]",
            "[{source: token, target: /run/secrets/key, x-id: #}]",
            "[token]",
        ],
    ),
    ("tmpfs", &["/t#", "[/t#, /t#]"]),
    (
        "extra_hosts",
        &[
            "['h#=10.0.0.1']",
            "{h: 10.0.0.2}",
            "{h: !reset null, g: 10.0.0.3}",
        ],
    ),
    (
        "networks",
        &[
            "[front]",
            "{back: {aliases: [alias#]}}",
            "{front: !reset null, back: {}}",
        ],
    ),
    (
        "healthcheck",
        &[
            "{test: [CMD, '%'], retries: #}",
            "{retries: #}",
            "{test: 'ping %', retries: !reset null}",
        ],
    ),
    (
        "post_start",
        &["[{command: [init]}]", "[{command: [init, '%']}]"],
    ),
];

const DEPENDENCIES: &[&str] = &[
    "[a]",
    "{a: {condition: service_healthy}}",
    "{a: !reset null}",
];

struct Generator<'a> {
    workdir: &'a Workdir,
    random: ChaCha8Rng,
    counter: u32,
}

/// Writes the project of a seed, and returns the files to list.
pub fn write_project(workdir: &Workdir, seed: u64) -> Vec<&'static str> {
    let random = ChaCha8Rng::seed_from_u64(seed);
    let mut generator = Generator {
        workdir,
        random,
        counter: 1000,
    };
    for dir in ["main", "left", "right", "common", "lib"] {
        for name in [".env", "one.env", "two.env"] {
            generator.env_file(dir, name);
        }
        for name in ["key", "token"] {
            workdir.write_file(&format!("{dir}/{name}"), &format!("{name}-of-{dir}"));
        }
    }
    generator.compose_file("lib/compose.yml", &[]);
    generator.compose_file("common/compose.yml", &[]);
    generator.compose_file("common/layer.yml", &[]);
    generator.compose_file("left/compose.yml", &["common"]);
    generator.compose_file("right/compose.yml", &["common"]);
    generator.compose_file("main/compose.yml", &["left", "right"]);
    let mut listed = vec!["main/compose.yml"];
    for layer in ["main/layer.yml", "elsewhere/layer.yml"] {
        if generator.random.random_bool(0.5) {
            generator.compose_file(layer, &["common"]);
            listed.push(layer);
        }
    }
    listed
}

impl Generator<'_> {
    /// Fills in one of the templates.
    fn pick(&mut self, templates: &[&str]) -> String {
        let template = templates.choose(&mut self.random).expect("a template");
        let fill = |ch| match ch {
            '#' => {
                self.counter += 1;
                self.counter.to_string()
            }
            '@' => self.pick(&["KV_X", "KV_Y", "KV_Z", "KV_W"]),
            '%' => self.pick(&[
                "v#",
                "v#-$@",
                "v#-${@:-none}",
                "v#-${@+set}",
                "v#-${COMPOSE_PROJECT_NAME}",
            ]),
            other => other.to_string(),
        };
        template.chars().map(fill).collect()
    }

    fn env_file(&mut self, dir: &str, name: &str) {
        let text = match name {
            ".env" => self.pick(&["", "@=%", "@=", "@=%\n@=%", "COMPOSE_PROJECT_NAME=env#"]),
            _ => self.pick(&["F=%\n@=%", "@=%\nF#=\"%\"\nG=%", "@\nF=%"]),
        };
        self.workdir
            .write_file(&format!("{dir}/{name}"), &(text + "\n"));
    }

    fn compose_file(&mut self, path: &str, includable: &[&str]) {
        let mut text = self.pick(&["", "", "name: My.Shop#\n", "name: p${@:-default}\n"]);
        let mut includes = Vec::new();
        for dir in includable {
            if self.random.random_bool(0.4) {
                let item = self.pick(&[
                    "../DIR/compose.yml",
                    "../DIR/compose.yml",
                    "{path: [../DIR/compose.yml, ../common/layer.yml]}",
                    "{path: ../DIR/compose.yml, env_file: [../lib/one.env, ../lib/two.env]}",
                    "{path: ../DIR/compose.yml, project_directory: ../lib}",
                ]);
                includes.push(item.replace("DIR", dir));
            }
        }
        text += &format!(
            "include: [{}]\nnetworks: {{front: {{}}, back: {{}}}}\n",
            includes.join(", ")
        );
        text += "secrets: {key: {file: key}, token: {file: token}}\n";
        text +=
            &self.pick(&["x-shared: &shared {user: shared#, environment: {S: '%'}}\nservices:\n"]);
        let is_base = path.starts_with("lib/");
        let mut defined = Vec::new();
        for name in SERVICES {
            // Every file has `a`, if only through an include.
            if is_base
                || name == "a" && includes.is_empty()
                || name == "d"
                || self.random.random_bool(0.5)
            {
                text += &self.service(name, &defined, is_base);
            } else if name != "a" {
                continue;
            }
            defined.push(name);
        }
        self.workdir.write_file(path, &text);
    }

    fn service(&mut self, name: &str, earlier: &[&str], is_base: bool) -> String {
        let tag = if self.random.random_bool(0.05) {
            "!override"
        } else {
            ""
        };
        let mut lines = vec![format!("  {name}: {tag}"), self.pick(&["image: kv:#"])];
        match self.random.random_range(0..6) {
            0 | 1 if !earlier.is_empty() => lines.push(format!("extends: {}", self.pick(earlier))),
            2 if !is_base => {
                let base = self.pick(&["a", name]);
                lines.push(format!(
                    "extends: {{file: ../lib/compose.yml, service: {base}}}"
                ));
            }
            3 => lines.push("<<: *shared".to_owned()),
            _ => {}
        }
        let dependencies = (name != "a").then_some(("depends_on", DEPENDENCIES));
        for (key, values) in SETTINGS.iter().copied().chain(dependencies) {
            let value = self.pick(values);
            // Compose takes a tag inside `!override`, and a tagged null, for text.
            let is_plain = !value.contains('!') && value != "null";
            match self.random.random_range(0..20) {
                0 if tag.is_empty() => lines.push(format!("{key}: !reset null")),
                1 if tag.is_empty() && is_plain => lines.push(format!("{key}: !override {value}")),
                2..9 if tag.is_empty() || is_plain => lines.push(format!("{key}: {value}")),
                _ => {}
            }
        }
        lines.join("\n    ") + "\n"
    }
}
