//! Tests on a C program, which the linker's compiler builds.

use std::fs;
use std::process::Command;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::*;
use crate::code::Location;

const SOURCE: &str = "#include <pthread.h>
volatile int state; pthread_mutex_t lock;
static void gone(void) { state = 1; }
void kept(void) { state = 2; }
__attribute__((noinline)) void apply(void) { pthread_mutex_lock(&lock); gone(); pthread_mutex_unlock(&lock); kept(); }
int main(void) { apply(); return 0; }
";

fn compile(flags: &str) -> Vec<u8> {
    let dir = tempfile::tempdir().expect("a directory");
    fs::write(dir.path().join("kv.c"), SOURCE).expect("written");
    let status = Command::new("cc")
        .args(["kv.c", "-O2", "-pthread"])
        .args(flags.split(' '))
        .current_dir(&dir)
        .status();
    assert!(status.expect("cc").success());
    fs::read(dir.path().join("a.out")).expect("a program")
}

#[test]
fn inlined_functions_may_run_unseen_with_or_without_debug_information() {
    for (flags, has_lines) in [("-g", true), ("-g -gz -no-pie", true), ("-fno-plt", false)] {
        let symbols = Symbols::parse(compile(flags), "kv").expect(flags);
        let catalog = symbols.catalog();
        let own = catalog
            .iter()
            .filter(|it| it.origin == Origin::Own)
            .map(|it| {
                (
                    &*it.definition.function,
                    it.may_run_unseen,
                    it.definition.line,
                )
            });
        let expected = [
            ("apply", false, 5),
            ("kept", true, 4),
            ("main", false, 6),
            ("gone", true, 3),
        ]
        .map(|(name, is_unseen, line)| (name, is_unseen, has_lines.then_some(line)));
        assert_eq!(
            Vec::from_iter(own),
            expected[..3 + usize::from(has_lines)],
            "{flags}"
        );
        let sites = symbols.sites(matching(symbols.names(), "apply")[0].0);
        assert_eq!(
            Vec::from_iter(sites.iter().map(|it| it.synchronizes)),
            [true, false],
            "{flags}"
        );
    }
}

#[test]
fn a_damaged_file_is_refused_or_has_breakpoints_only_in_its_code() {
    let (intact, mut rng) = (
        compile("-g"),
        ChaCha8Rng::seed_from_u64(test_settings::seed()),
    );
    assert!(Symbols::parse(intact[..intact.len() - 1].to_vec(), "kv").is_err());
    for _ in 0..test_settings::sample_or_all(200, 5000) {
        let mut data = intact.clone();
        for _ in 0..8 {
            data[rng.random_range(0..intact.len() - 8)..][..rng.random_range(1..=8)]
                .fill([0, 0xff, rng.random()][rng.random_range(0..3)]);
        }
        let Ok(symbols) = Symbols::parse(data, "kv") else {
            continue;
        };
        assert!(symbols.catalog().len() >= symbols.functions.len());
        for address in symbols.addresses(&Location::Site("apply".into(), None)) {
            assert!(symbols.elf.code(&(address..address + 1)).is_some());
        }
    }
}

#[test]
fn a_huge_file_is_refused_unread() {
    let file = tempfile::tempfile().expect("a file");
    file.set_len(MAX_BYTES + 1).expect("a sparse file");
    assert!(Symbols::read(file, "kv").is_err_and(|it| it.contains("larger than 1 GiB")));
}
