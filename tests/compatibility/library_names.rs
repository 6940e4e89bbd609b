//! The names that the READMEs of the public libraries show still exist. Their examples run as doc tests.

use paxosctl_hosts::{
    Cluster, ClusterBuilder, ClusterError, Disk, Host, HostSpec, Network, RootFs, image,
};
use paxosctl_judge::linearizability::{
    self, Budget, Invocation, ModelKind, ModelResult, Recorder, Request, SequentialModel, Verdict,
};
use paxosctl_judge::{txn, workloads};

/// This file, without the list of words that are no names.
fn code() -> &'static str {
    include_str!("library_names.rs")
        .rsplit_once("// Names:")
        .expect("a marker")
        .1
}

#[apply(fast!)]
fn every_name_in_a_readme_is_compiled_here() {
    const NOT_RUST: [&str; 9] = [
        "None", "from", "images", "main", "ptrace", "docker", "default", "test", "example",
    ];
    let words = |text: &'static str| text.split(|ch: char| !ch.is_alphanumeric() && ch != '_');
    for readme in [
        include_str!("../../chaos/judge/README.md"),
        include_str!("../../cluster/hosts/README.md"),
    ] {
        let prose = readme.split("```").step_by(2);
        let spans = prose.flat_map(|text| text.split('`').skip(1).step_by(2));
        // Arguments are placeholders, and paths of files and literals are no names.
        let paths = spans
            .filter(|span| !span.starts_with(['/', '[', '#']))
            .filter_map(|span| span.split(['(', ' ', '/', '-']).next());
        let is_missing =
            |name: &&str| !NOT_RUST.contains(name) && !words(code()).any(|word| word == *name);
        assert_eq!(
            Vec::from_iter(paths.flat_map(words).filter(is_missing)),
            [""; 0]
        );
    }
}

// Names:

#[expect(dead_code, reason = "it only has to compile")]
fn judge_names<M: SequentialModel<Input = u8, Output = u8>>(
    model: &M,
    invocations: [Invocation<u8, u8>; 3],
) {
    let recorder = Recorder::new();
    recorder.invoke(0, 1).ok(1);
    let [failed, unknown, _] = invocations;
    failed.fail();
    unknown.info();
    let budget = Budget {
        give_up: &|| true,
        ..Budget::default()
    };
    let recording = recorder.recording();
    let _: ModelResult<_, _> = linearizability::check_model(model, &recording, &budget);
    let _ = linearizability::check_model_by_key(model, &recording, &budget, |input| *input);
    let _ = [
        Request::cas(1, 2),
        Request::append(1),
        Request::add(1),
        Request::acquire(),
        Request::release().key(1),
    ];
    let _ = linearizability::import(&b""[..], ModelKind::Register, 0);
    let _ = (
        M::heap_bytes,
        Verdict::Unknown,
        linearizability::check_standalone,
        linearizability::judge,
    );
    let _ = (
        linearizability::History::comparisons,
        txn::History::comparisons,
    );
    let _: fn(&workloads::Context, &workloads::Workload) -> Vec<workloads::Checked> =
        workloads::check;
}

#[expect(dead_code, reason = "it only has to compile")]
fn hosts_names(
    mut cluster: Cluster,
    spec: HostSpec,
    _: (RootFs, image::Cache),
) -> Result<(), ClusterError> {
    let _ = |builder: ClusterBuilder| builder.dir("hosts").disks().clocks();
    let _ = (
        Cluster::spawn,
        Cluster::log,
        Cluster::run,
        Cluster::wait_for_port,
        Cluster::connect,
    );
    let _ = (
        Cluster::kill,
        Cluster::restart,
        Cluster::pause,
        Cluster::resume,
        Cluster::power_loss,
    );
    let _ = (
        Cluster::add_rule,
        Cluster::heal,
        Cluster::network,
        Cluster::disk,
        spec.has_clock,
    );
    cluster.partition("a", ["b", "c"])?;
    cluster.partition_one_way("a", "b")?;
    let _: std::net::TcpStream = cluster.connect("a", "b", 80)?;
    cluster.isolate("a")?;
    cluster.repair("a", "b")?;
    cluster.host("a")?;
    let _ = (
        Network::hits,
        Network::set_links,
        Network::set_links_checked,
        Disk::record,
    );
    let _ = (Host::set_clock, Host::start_with, Host::run_in_image);
    Ok(())
}
