//! Container images from archives and container engines, and the image cache.

use std::fs;
use std::os::unix::fs::{MetadataExt, chown};
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

use paxosctl_hosts::image::{Cache, Source};

use crate::harness::{Need, require};
use crate::support::hosts::NOBODY;
use crate::support::image_user::{ImageUser, versioned_image};
use crate::support::images::{Compression, Layer, TestImage, docker_archive, write_oci_layout};
use crate::support::registry::{Engine, Registry};
use crate::support::wait_for_exit;

#[apply(slow!)]
fn unpacked_image_has_programs_and_owners() {
    let user = ImageUser::new();
    let built = TestImage::redis();
    built.save(&user.path("redis.tar"));
    let image = user.get("redis.tar").unwrap();
    assert_eq!(image.digest, built.id());
    assert_eq!(image.config.tcp_ports, [6379]);
    let owners: Vec<_> = image.owners.iter().map(|it| (&it.path, it.uid)).collect();
    assert_eq!(owners, [(&"/data".into(), 999)]);
    let ran = Command::new(image.root.join("bin/true")).status();
    assert!(ran.unwrap().success());
}

#[apply(fast!)]
fn every_archive_format_gives_the_same_image() {
    let twice = Layer::new().file("twice", "");
    let built = versioned_image("1").layer(twice.clone()).layer(twice);
    let archive = docker_archive(&[("kv:1", &built)]);
    for reference in ["a.tar", "a.tgz", "a.tar.zst", "./layout", "oci.tar"] {
        let user = ImageUser::new();
        write_oci_layout(&user.path("layout"), &[("1", &built)], Compression::Zstd);
        let mut tar = user.workdir.shell("tar -C layout -cf oci.tar .");
        wait_for_exit(tar.spawn().unwrap()).expect_code(0);
        fs::write(user.path("a.tar"), &archive).unwrap();
        fs::write(user.path("a.tgz"), Compression::Gzip.compress(&archive)).unwrap();
        fs::write(user.path("a.tar.zst"), Compression::Zstd.compress(&archive)).unwrap();
        assert_eq!(user.read_version(reference), "1");
        assert_eq!(user.get(reference).unwrap().digest, built.id());
        assert_eq!(user.cache_entries("work"), 0);
    }
}

#[apply(fast!)]
fn a_tag_chooses_among_several_images() {
    let user = ImageUser::new();
    let (one, two) = (versioned_image("1"), versioned_image("2"));
    let both = [("docker.io/library/kv:1", &one), ("localhost/kv:2", &two)];
    fs::write(user.path("kv.tar"), docker_archive(&both)).unwrap();
    write_oci_layout(&user.path("kv"), &both, Compression::Plain);
    for path in ["kv.tar", "./kv"] {
        user.assert_pull_fails(path, "It holds docker.io/library/kv:1, localhost/kv:2");
        user.assert_pull_fails(&format!("{path}:3"), "holds no `3`");
        assert_eq!(user.read_version(&format!("{path}:1")), "1");
        assert_eq!(user.read_version(&format!("{path}:kv:2")), "2");
    }
    assert_eq!(user.cache_entries("images"), 2);
}

#[apply(fast!)]
fn a_changed_file_is_read_again_and_a_pin_keeps_the_old_image() {
    let user = ImageUser::new();
    versioned_image("1").save(&user.path("kv.tar"));
    let pinned = user.pull("kv.tar");
    let source = Source::parse("kv.tar", user.workdir.path()).unwrap();
    let cached = Cache::at(user.path("cache")).get(&source, &|step| panic!("{step:?}"));
    assert_eq!(cached.unwrap().pinned, pinned);

    versioned_image("2").save(&user.path("kv.tar"));
    assert_eq!(user.read_version("kv.tar"), "2");
    assert_eq!(user.read_version(&pinned), "1");
    let list = user.run(&["list"]).stdout;
    let rows: Vec<bool> = list.lines().map(|it| it.contains("by digest")).collect();
    assert_eq!(rows, [false, false, true], "{list}");

    let digits = &versioned_image("1").id()[7..19];
    user.run(&["remove", digits]).expect_code(0);
    user.assert_pull_fails(&pinned, &format!("now holds {}", versioned_image("2").id()));
}

#[apply(fast!)]
fn files_that_are_no_images_are_refused() {
    let user = ImageUser::new();
    let valid = docker_archive(&[("kv:1", &versioned_image(&"sound ".repeat(999)))]);
    let changed = String::from_utf8_lossy(&valid).replace("sound", "wound");
    let packed = Compression::Gzip.compress(&valid);
    let hostile = TestImage::new([Layer::new().file("../../../../../../out", "")]);
    for (bytes, expected) in [
        (&valid[..4000], "is truncated"),
        (&packed[..packed.len() / 2], "cannot read the file"),
        (changed.as_bytes(), "digest mismatch"),
        (&Layer::new().file("bin/sh", "").tar(), "docker export"),
        (&docker_archive(&[("kv:1", &hostile)]), "could escape"),
        (&[b'x'; 600], "tar archive"),
    ] {
        fs::write(user.path("kv.tar"), bytes).unwrap();
        user.assert_pull_fails("kv.tar", expected);
    }
    user.assert_pull_fails("./none", "no such file");
    user.assert_pull_fails("./cache", "not an OCI layout");
    assert_eq!(user.cache_entries("images"), 0);
}

#[apply(fast!)]
fn an_image_in_use_is_not_removed() {
    let user = ImageUser::new();
    versioned_image("1").save(&user.path("a.tar"));
    versioned_image("1").save(&user.path("b.tar"));
    let image = user.get("a.tar").unwrap();
    user.pull("b.tar");
    user.run(&["remove", "b.tar"]).expect_code(0);
    let refused = user.run(&["remove", "a.tar"]);
    assert!(refused.expect_code(3).stderr.contains("in use"));
    assert!(image.root.join("version").exists());
    drop(image);
    user.run(&["remove", "a.tar"]).expect_code(0);
    assert_eq!(user.cache_entries("images"), 0);
    user.run(&["remove", "a.tar"]).expect_code(2);
    assert!(user.run(&["list"]).stderr.contains("no image is cached"));
}

#[apply(fast!)]
fn pulls_from_docker_and_podman() {
    let user = ImageUser::new();
    user.assert_pull_fails("docker:kv", "cannot reach Docker");
    let docker = Engine::start(&user.path("docker.sock"));
    let podman = Engine::start(&user.path("podman.sock"));
    docker.add_image("kv:latest", &versioned_image("1"));
    let pinned = format!("docker:kv:latest@{}", versioned_image("1").id());
    assert_eq!(user.pull("docker:kv"), pinned);
    assert_eq!(user.read_version(&pinned), "1");
    user.assert_pull_fails("podman:kv", "Podman has no such image");

    // A name that the registry does not have falls back to the engines.
    let name = format!("{}/built:1", Registry::start().host);
    podman.add_image(&name, &versioned_image("2"));
    let pinned = format!("podman:{name}@{}", versioned_image("2").id());
    assert_eq!(user.pull(&name), pinned);
    user.run(&["remove", &name]).expect_code(0);
    assert_eq!(user.cache_entries("images"), 1);
}

#[apply(fast!)]
fn a_run_gets_what_was_built_last_also_without_the_engine() {
    // The library finds engines through environment variables, so the test re-executes itself in a child process.
    let Some(socket) = std::env::var_os("TEST_ENGINE") else {
        let user = ImageUser::new();
        let mut again = user.isolate(Command::new(std::env::current_exe().unwrap()));
        again
            .arg("a_run_gets_what_was_built_last")
            .env_remove("TEST_TIMES")
            .stdout(Stdio::piped());
        let output = wait_for_exit(
            again
                .env("TEST_ENGINE", user.path("docker.sock"))
                .spawn()
                .unwrap(),
        );
        return assert!(output.expect_code(0).stdout.contains("1 passed"));
    };
    let (docker, registry) = (Engine::start(socket.as_ref()), Registry::start());
    let name = format!("{}/built:1", registry.host);
    let source = Source::parse(&name, ".".as_ref()).unwrap();
    let get = || Cache::of_user().unwrap().get(&source, &|_| {}).unwrap();
    for built in [versioned_image("1"), versioned_image("2")] {
        docker.add_image(&name, &built);
        assert_eq!(get().digest, built.id());
    }
    let request_count = registry.requests_matching("").len();
    assert_eq!(get().digest, versioned_image("2").id());
    fs::remove_file(socket).unwrap();
    assert_eq!(get().digest, versioned_image("2").id());
    assert_eq!(registry.requests_matching("").len(), request_count);
}

#[apply(fast!)]
fn an_ordinary_user_unpacks_and_removes_unwritable_directories() {
    let user = ImageUser::new();
    let closed = Layer::new().dir("a", 0).dir("a/b", 0o555).file("a/b/c", "");
    let upper = Layer::new().file("a/b/.wh.c", "").file("a/d", "");
    TestImage::new([closed, upper]).save(&user.path("kv.tar"));
    // Run the binary through a descriptor, because that user may lack permission for its path.
    let program = fs::File::open(env!("CARGO_BIN_EXE_paxosctl")).unwrap();
    let run = |arguments: &[&str]| {
        let mut command = user.isolate(Command::new("/proc/self/fd/0"));
        command.args(arguments).current_dir(user.workdir.path());
        command.stdin(program.try_clone().unwrap());
        command.stdout(Stdio::piped()).stderr(Stdio::piped());
        if nix::unistd::geteuid().is_root() {
            chown(user.workdir.path(), Some(NOBODY), None).unwrap();
            command.uid(NOBODY).gid(NOBODY);
        }
        wait_for_exit(command.spawn().unwrap()).expect_code(0);
    };
    run(&["image", "pull", "kv.tar"]);
    let root = user.get("kv.tar").unwrap().root;
    assert_ne!(fs::metadata(root.join("a/d")).unwrap().uid(), 0);
    assert!(!root.join("a/b/c").exists());
    run(&["image", "remove", "kv.tar"]);
    assert_eq!(user.cache_entries("images"), 0);
}

#[apply(fast!)]
fn full_disk_leaves_the_cache_consistent() {
    require(&[Need::Namespaces]);
    let user = ImageUser::new();
    versioned_image("1").save(&user.path("small.tar"));
    versioned_image(&"x".repeat(2 << 20)).save(&user.path("large.tar"));
    let script = "set -e
        mkdir cache; mount -t tmpfs -o size=1m none cache
        paxosctl image pull small.tar
        paxosctl image pull large.tar || echo ended with $?
        echo left: $(ls cache/work) $(cat cache/images/*/root/version).
        cat /dev/zero > cache/filler || paxosctl image remove small.tar";
    let mut shell = user.isolate(user.workdir.shell("unshare -Urm sh -c \"$SCRIPT\""));
    let output = wait_for_exit(shell.env("SCRIPT", script).spawn().unwrap());
    output.expect_code(0);
    assert!(output.stderr.contains("cache is full"), "{output:?}");
    let expected = "ended with 3\nleft: 1.\nremoved";
    assert!(output.stdout.contains(expected), "{output:?}");
}
