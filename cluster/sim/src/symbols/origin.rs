//! Tells a program's own code from its dependencies and its standard library, and recognizes language runtimes.

use std::collections::BTreeSet;

use memchr::memmem;
use object::{Object, ObjectSymbol};

use super::elf::Elf;
use super::names;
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
/// The starts of the names that the toolchains of C, C++ and Rust define.
const TOOLCHAIN_PREFIXES: &str =
    "_GLOBAL_ _start _dl_ _IO_ _Unwind_ __libc_ __static_init __gnu_cxx __cxx __rust __rdl_ __rg_";
/// The C functions of Go's runtime, apart from those with `cgo` in their names.
const CGO_RUNTIME: [&str; 3] = ["crosscall", "fatalf", "threadentry"];
/// The standard templates that C++ programs specialize for their own types.
const SPECIALIZED: [&str; 4] = [
    "std::hash<",
    "std::less<",
    "std::equal_to<",
    "std::formatter<",
];
const STANDARD_DIRS: [&str; 7] = [
    "/rustc/",
    "/rust/deps/",
    "/rustlib/",
    "/include/c++/",
    "/libgcc/",
    "/sysdeps/",
    "/runtime/cgo/",
];
const DEPENDENCY_DIRS: [&str; 14] = [
    // The crates that Rust's standard library uses
    "/cargo/registry/",
    "/pkg/mod/",
    "/boost/",
    "/absl/",
    "/.conan",
    "/vcpkg",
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

/// The build metadata by which an executable's function names are classified.
pub struct Origins {
    /// The repository of Go's main module, if there is any Go code.
    repository: Option<String>,
    program: String,
    /// The crates from a registry, if `main` is written in Rust.
    crates: Option<BTreeSet<String>>,
    /// Whether the C library is part of the executable.
    is_static: bool,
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

fn go_repository(elf: &Elf) -> String {
    let line = [".go.buildinfo", ".rodata"]
        .iter()
        .find_map(|section| texts_after(elf, section, "\nmod\t").pop())
        .unwrap_or_default();
    let module = line.split('\t').next().unwrap_or_default();
    let levels = if module.starts_with("git") { 3 } else { 2 };
    Vec::from_iter(module.split('/').take(levels)).join("/")
}

/// The locations of panics have the form `registry/src/INDEX/NAME-VERSION/`.
fn registry_crates(elf: &Elf) -> BTreeSet<String> {
    let name = |path: &String| {
        let directory = path.split('/').nth(1)?.split('.').next()?;
        Some(directory.rsplit_once('-')?.0.replace('-', "_"))
    };
    texts_after(elf, ".rodata", "/registry/src/")
        .iter()
        .filter_map(name)
        .collect()
}

impl Origins {
    pub fn new(elf: &Elf, program: &str) -> Origins {
        let is_rust = elf.file().symbols().any(|symbol| {
            symbol
                .name()
                .is_ok_and(|name| name.contains("3std2rt") && name.contains("lang_start"))
        });
        Origins {
            repository: elf.is_go().then(|| go_repository(elf)),
            program: program.to_owned(),
            crates: is_rust.then(|| registry_crates(elf)),
            is_static: elf.section(".interp").is_none(),
        }
    }

    /// `None` for a name that is reserved for the toolchain, but not known to be its.
    pub fn by_name(&self, name: &str, unit: &str, is_go: bool) -> Option<Origin> {
        let root = unit.split([':', '/']).next().unwrap_or_default();
        let is_listed = |roots: &str| roots.split(' ').any(|listed| listed == root);
        let (is_standard, is_own) = match (&self.repository, &self.crates) {
            (Some(repository), _) if is_go => {
                let is_wrapper = [".deferwrap", ".gowrap", "·dwrap"]
                    .iter()
                    .any(|part| name.contains(part));
                let is_inside = unit
                    .strip_prefix(repository)
                    .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'));
                let is_program =
                    repository.is_empty() && unit.split('/').any(|part| part == self.program);
                (
                    is_wrapper || root.is_empty() || (!is_inside && is_listed(GO_STANDARD)),
                    is_inside || !root.contains('.') || is_program,
                )
            }
            _ if TOOLCHAIN_PREFIXES
                .split(' ')
                .any(|prefix| name.starts_with(prefix)) =>
            {
                (true, false)
            }
            (Some(_), _)
                if name.contains("cgo")
                    || CGO_RUNTIME.iter().any(|prefix| name.starts_with(prefix)) =>
            {
                (true, false)
            }
            (_, Some(_))
                if root.is_empty()
                    && (name.starts_with('_') || name.starts_with("rust_") || name == "main") =>
            {
                return None;
            }
            (_, Some(crates)) => (
                is_listed(RUST_STANDARD),
                name.contains("::") && !crates.contains(root),
            ),
            _ if SPECIALIZED.iter().any(|start| name.starts_with(start)) => return None,
            _ if self.is_static && name.starts_with("__") => return None,
            _ => (root == "std", !is_listed("boost absl google fmt")),
        };
        Some(match (is_standard, is_own) {
            (true, _) => Origin::Standard,
            (_, true) => Origin::Own,
            _ => Origin::Dependency,
        })
    }
}

/// Whether a frame of a stack is known to be the program's own code. With `-trimpath`, only a version marks a Go dependency.
pub fn is_own(function: &str, file: &str) -> bool {
    let root = names::package(function).split('/').next();
    let is_go_library = file.ends_with(".go")
        && (file.contains("@v") || GO_STANDARD.split(' ').any(|listed| Some(listed) == root));
    !is_go_library && by_file(file) == Origin::Own
}

/// The origin of a function that is not written in Go, by its source file.
pub fn by_file(file: &str) -> Origin {
    let is_in = |dirs: &[&str]| dirs.iter().any(|dir| file.contains(dir));
    if is_in(&STANDARD_DIRS) {
        Origin::Standard
    } else if is_in(&DEPENDENCY_DIRS) {
        Origin::Dependency
    } else {
        Origin::Own
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_crates_of_rusts_standard_library_are_not_a_programs_own_code() {
        let table = "/cargo/registry/25cd/hashbrown-0.17.1/src/map.rs";
        assert!(!is_own("hashbrown::map::HashMap::insert", table));
        assert!(is_own("kv::Store::put", "/home/dev/kv/src/store.rs"));
    }
}
