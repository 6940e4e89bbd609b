//! Tests of the stored cluster state.

use super::*;

fn cluster(name: &str, identity: Identity) -> RunningCluster {
    let balancer = "127.0.0.1:7000".parse().expect("address");
    let node = RunningNode {
        name: "s1".into(),
        address: "127.0.0.1:7001".parse().ok(),
        dir: "nodes/s1".into(),
        identity,
    };
    RunningCluster {
        keeper: Some(identity),
        ..RunningCluster::here(name, Path::new("plan.yaml"), 0xabc, balancer, vec![node])
    }
}

fn me() -> Identity {
    Identity::from_pid(std::process::id()).expect("this process runs")
}

fn write(clusters: &Clusters, cluster: &RunningCluster) {
    fs::create_dir_all(clusters.cluster_dir(&cluster.name)).expect("directory");
    clusters.write(cluster).expect("written");
}

/// Makes this process the supervisor of a cluster, for as long as the result lives.
fn supervise(clusters: &Clusters, name: &str) -> impl Sized + use<> {
    write(clusters, &cluster(name, me()));
    crate::process::lock_dir(&clusters.cluster_dir(name)).expect("locked")
}

#[test]
fn state_is_read_as_it_was_written() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    assert_eq!(clusters.read("chat").expect("readable"), None);
    let written = cluster("chat", me());
    write(&clusters, &written);
    let read = clusters.read("chat").expect("readable").expect("there");
    assert_eq!(read, written);
    assert!(read.is_up());
    clusters.remove("chat").expect("removed");
    clusters.remove("chat").expect("removing nothing is fine");
    assert_eq!(clusters.read("chat").expect("readable"), None);
}

#[test]
fn membership_changes_are_recorded() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    let dir = clusters.cluster_dir("chat");
    fs::create_dir_all(&dir).expect("directory");
    // The format of an older version.
    let earlier = r#"{"version":1,"cluster":"0000000000000abc","servers":3}"#;
    fs::write(dir.join(FORMATION_FILE), earlier).expect("written");
    let read = || {
        clusters
            .formation("chat")
            .expect("readable")
            .expect("there")
    };
    let servers = |ids: &[u16]| ids.iter().copied().map(ServerId).collect();
    assert_eq!(read().members(), servers(&[1, 2, 3]));
    let mut running = cluster("chat", me());
    running.cluster = "of a kept run".into();
    clusters.record_members(&running).expect("ignored");
    assert_eq!(read().members(), servers(&[1, 2, 3]));
    let running = cluster("chat", me());
    clusters.record_members(&running).expect("recorded");
    assert_eq!(read().members(), servers(&[1]));
    assert_eq!(read().servers, 3);
}

#[test]
fn a_reused_pid_or_another_boot_is_not_the_cluster() {
    let reused = Identity {
        start_ticks: me().start_ticks + 1,
        ..me()
    };
    assert!(!cluster("chat", reused).is_up());
    let mut earlier_boot = cluster("chat", me());
    earlier_boot.pids.boot = "another".into();
    assert!(!earlier_boot.is_up());
}

#[test]
fn one_cluster_needs_no_name_and_several_do() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    assert_eq!(clusters.pick(None, "`ps NAME`").expect("none"), None);
    let _one = supervise(&clusters, "one");
    let picked = clusters.pick(None, "`ps NAME`").expect("one");
    assert_eq!(picked.expect("it is up").name(), "one");
    let _two = supervise(&clusters, "two");
    let error = clusters.pick(None, "`ps NAME`").expect_err("ambiguous");
    assert_eq!(
        error.to_string(),
        "several clusters are running: one, two; choose one: `ps NAME`"
    );
    let picked = clusters.pick(Some("two"), "`ps NAME`").expect("named");
    assert_eq!(picked.expect("it is up").name(), "two");
}

#[test]
fn misspelled_name_is_distinguished_from_stopped_cluster() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(&home.path().join(".paxosctl"));
    for name in [None, Some("one")] {
        let text = clusters.nothing_up(name).expect("nothing was ever up");
        let origin = format!("started from {} (", home.path().display());
        assert!(text.contains(&origin), "{text}");
    }
    let _one = supervise(&clusters, "one");
    let _two = supervise(&clusters, "two");
    clusters.remove("two").expect("removed");
    assert_eq!(
        clusters.nothing_up(Some("two")).expect("it is down"),
        "nothing is running under the name `two`"
    );
    let error = clusters.nothing_up(Some("tow")).expect_err("misspelled");
    assert_eq!(error.code(), 2);
    assert_eq!(
        error.to_string(),
        "there is no cluster `tow` here; running: one"
    );
    clusters.remove("one").expect("removed");
    clusters.nothing_up(Some("tow")).expect("nothing is up");
    assert_eq!(
        clusters.nothing_up(None).expect("none"),
        "nothing is running"
    );
}

#[test]
fn lock_is_exclusive() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    let held = clusters.lock("chat").expect("free");
    assert!(clusters.lock("chat").is_err());
    clusters.lock("other").expect("another cluster's is free");
    drop(held);
    clusters.lock("chat").expect("free again");
}

#[test]
fn a_cluster_of_control_version_2_is_found_unless_it_is_a_copy() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    let earlier = RunningCluster {
        version: 2,
        ..cluster("chat", me())
    };
    write(&clusters, &earlier);
    assert!(clusters.any("chat").expect("readable").is_none());
    let _lock = crate::process::lock_dir(&clusters.cluster_dir("chat")).expect("locked");
    let found = clusters.any("chat").expect("readable").expect("there");
    assert!(found.is_up() && found.is_supervised() && !found.is_current());
}

#[test]
fn a_state_file_of_another_version_is_refused() {
    let home = tempfile::tempdir().expect("temp dir");
    let clusters = Clusters::new(home.path());
    let dir = clusters.cluster_dir("chat");
    fs::create_dir_all(&dir).expect("directory");
    fs::write(dir.join(STATE_FILE), "{\"version\":99}").expect("written");
    let error = clusters.read("chat").expect_err("refused").to_string();
    assert!(error.contains("another version"), "{error}");
}
