//! Tells a program's own code from its dependencies and its standard library, and recognizes language runtimes.

use std::collections::BTreeSet;

use memchr::memmem;
use object::{Object, ObjectSymbol};

use super::elf::Elf;
use crate::code::Origin;

/// A dynamic symbol of each runtime.
const RUNTIMES: [(&str, &str); 12] = [
    ("JLI_Launch", "the JVM"),
    ("JNI_CreateJavaVM", "the JVM"),
    ("Py_BytesMain", "Python"),
    ("Py_Main", "Python"),
    ("pypy_main_startup", "Python"),
    ("napi_create_function", "a JavaScript runtime"),
    ("_ZN4node5StartEiPPc", "a JavaScript runtime"),
    ("ruby_init", "Ruby"),
    ("enif_alloc", "Erlang's VM"),
    ("perl_run", "Perl"),
    ("zend_execute", "PHP"),
    ("mono_main", "Mono"),
];
/// The crates and primitive types of Rust's standard library.
const RUST_STANDARD: &str = "std core alloc std_detect hashbrown gimli addr2line object memchr miniz_oxide adler2 rustc_demangle panic_unwind compiler_builtins str char bool f32 f64 u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize";
/// The first elements of the import paths of Go's standard library.
const GO_STANDARD: &str = "archive bufio bytes cmp compress container context crypto database debug embed encoding errors expvar flag fmt go hash html image index internal io iter log maps math mime net os path plugin reflect regexp runtime slices sort strconv strings sync syscall testing text time unicode unique vendor weak";
const STANDARD_DIRS: [&str; 4] = ["/rustc/", "/rust/deps/", "/rustlib/", "/include/c++/"];
const DEPENDENCY_DIRS: [&str; 8] = [
    "/registry/src/",
    "/git/checkouts/",
    "/vendor/",
    "/deps/",
    "/_deps/",
    "/third_party/",
    "/third-party/",
    "/usr/include/",
];

pub fn runtime(elf: &Elf) -> Option<&'static str> {
    let file = elf.file();
    let (_, runtime) = file
        .dynamic_symbols()
        .find_map(|symbol| RUNTIMES.iter().find(|it| symbol.name() == Ok(it.0)))?;
    Some(runtime)
}

pub enum Origins {
    /// The repository of the main module, and the name of the executable.
    Go {
        repository: String,
        program: String,
    },
    /// The crates from a registry.
    Rust(BTreeSet<String>),
    C,
}

/// The text after each occurrence of a marker in a section, cut after a length that suffices for a path.
fn texts_after(elf: &Elf, section: &str, marker: &str) -> Vec<String> {
    let (_, bytes) = elf.contents(section).unwrap_or_default();
    memmem::find_iter(bytes, marker)
        .map(|at| {
            String::from_utf8_lossy(&bytes[at + marker.len()..bytes.len().min(at + 200)])
                .into_owned()
        })
        .collect()
}

impl Origins {
    pub fn new(elf: &Elf, program: &str) -> Origins {
        if elf.is_go() {
            let line = [".go.buildinfo", ".rodata"]
                .iter()
                .find_map(|section| texts_after(elf, section, "\nmod\t").pop())
                .unwrap_or_default();
            let module = line.split('\t').next().unwrap_or_default();
            let levels = if module.starts_with("git") { 3 } else { 2 };
            return Origins::Go {
                repository: Vec::from_iter(module.split('/').take(levels)).join("/"),
                program: program.to_owned(),
            };
        }
        if !elf.file().symbols().any(|it| {
            it.name()
                .is_ok_and(|name| name.contains("3std2rt") && name.contains("lang_start"))
        }) {
            return Origins::C;
        }
        // The locations of panics have the form `registry/src/INDEX/NAME-VERSION/`.
        let crates = texts_after(elf, ".rodata", "/registry/src/")
            .into_iter()
            .filter_map(|path| {
                Some(
                    path.split('/')
                        .nth(1)?
                        .split('.')
                        .next()?
                        .rsplit_once('-')?
                        .0
                        .replace('-', "_"),
                )
            });
        Origins::Rust(crates.collect())
    }

    pub fn by_name(&self, name: &str, unit: &str) -> Origin {
        let root = unit.split([':', '/']).next().unwrap_or_default();
        let (is_standard, is_own) = match self {
            Origins::Go {
                repository,
                program,
            } => {
                let is_wrapper = name.contains(".deferwrap")
                    || name.contains(".gowrap")
                    || name.contains("·dwrap");
                let is_inside = unit
                    .strip_prefix(repository)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
                (
                    is_wrapper
                        || root.is_empty()
                        || (!is_inside && GO_STANDARD.split(' ').any(|it| it == root)),
                    is_inside
                        || !root.contains('.')
                        || (repository.is_empty() && unit.split('/').any(|it| it == program)),
                )
            }
            Origins::Rust(crates) => (
                RUST_STANDARD.split(' ').any(|it| it == root)
                    || name.starts_with('_')
                    || name.starts_with("rust_")
                    || name == "main",
                name.contains("::") && !crates.contains(root),
            ),
            Origins::C => (
                root == "std"
                    || ["__", "_GLOBAL_", "_start", "_dl_", "_IO_", "_Unwind_"]
                        .iter()
                        .any(|it| name.starts_with(it)),
                !["boost", "absl", "google", "fmt"].contains(&root),
            ),
        };
        match (is_standard, is_own) {
            (true, _) => Origin::Standard,
            (_, true) => Origin::Own,
            _ => Origin::Dependency,
        }
    }
}

/// Corrects the origin of a function that has this source file.
pub fn by_file(origin: Origin, file: &str) -> Origin {
    match origin {
        _ if STANDARD_DIRS.iter().any(|dir| file.contains(dir)) => Origin::Standard,
        Origin::Own if DEPENDENCY_DIRS.iter().any(|dir| file.contains(dir)) => Origin::Dependency,
        _ => origin,
    }
}
