use proptest::prelude::*;

use super::*;
use crate::link::Distribution;

const MILLISECOND_US: u64 = 1000;

fn rule(id: &str, from: &str, to: &str, fault: LinkFault) -> Rule {
    Rule {
        id: id.into(),
        from: from.into(),
        to: to.into(),
        kinds: Vec::new(),
        types: Vec::new(),
        ports: Vec::new(),
        on: Side::Send,
        probability: 1.0,
        what: fault,
    }
}

fn delay(by_ms: u64, jitter_ms: u64) -> LinkFault {
    LinkFault::Delay {
        by_us: by_ms * MILLISECOND_US,
        jitter_us: jitter_ms * MILLISECOND_US,
        distribution: Distribution::Uniform,
    }
}

fn links(rules: Vec<Rule>) -> Links {
    let mut links = Links::new(1);
    let table = LinkRules {
        generation: 1,
        rules,
    };
    assert_eq!(table.check(), Ok(()));
    assert_eq!(links.load(table), []);
    links
}

fn count(rule: &str, hits: u64) -> LinkCount {
    LinkCount {
        rule: rule.into(),
        hits,
    }
}

fn ms(milliseconds: u64) -> Duration {
    Duration::from_millis(milliseconds)
}

#[test]
fn refuse_and_reset_affect_only_connections() {
    let mut links = links(vec![
        rule("f1", "s1", "s2", LinkFault::Reset),
        rule("f2", "s1", "s3", LinkFault::Refuse),
    ]);
    for to in ["s2", "s3"] {
        let verdict = links.pass(Side::Send, "s1", to, MessageKind::Accept);
        assert_eq!(verdict, Verdict::Untouched);
    }
    // The open connection is reset, and the next connection is not.
    assert!(links.breaks("s1", "s2") && !links.refuses("s1", "s2"));
    assert!(!links.breaks("s1", "s2") && !links.breaks("s2", "s1"));
    assert!(links.refuses("s1", "s3") && links.refuses("s1", "s3"));
    assert!(!links.refuses("s3", "s1") && !links.breaks("s1", "s3"));
    assert_eq!(links.counts(), [count("f1", 1), count("f2", 2)]);
}

#[test]
fn without_rules_messages_pass_at_once() {
    let mut links = Links::new(1);
    let verdict = links.pass(Side::Send, "s1", "s2", MessageKind::Accept);
    assert_eq!(verdict, Verdict::Untouched);
    assert_eq!(verdict.copies(), [Duration::ZERO]);
    assert_eq!(links.generation(), 0);
    assert_eq!(links.counts(), []);
}

#[test]
fn a_rule_acts_on_its_own_direction_side_and_kinds_only() {
    let mut cut = rule("cut", "s1", "s2", LinkFault::Drop);
    cut.kinds = vec![MessageKind::Accept, MessageKind::Commit];
    let mut links = links(vec![cut]);
    let untouched = [
        (Side::Send, "s2", "s1", MessageKind::Accept),
        (Side::Receive, "s1", "s2", MessageKind::Accept),
        (Side::Send, "s1", "s3", MessageKind::Accept),
        (Side::Send, "s1", "s2", MessageKind::Heartbeat),
    ];
    for (side, from, to, kind) in untouched {
        assert_eq!(links.pass(side, from, to, kind), Verdict::Untouched);
    }
    assert_eq!(links.counts(), [count("cut", 0)]);
    for kind in [MessageKind::Accept, MessageKind::Commit] {
        assert_eq!(links.pass(Side::Send, "s1", "s2", kind), Verdict::Dropped);
    }
    assert_eq!(links.counts(), [count("cut", 2)]);
}

#[test]
fn a_star_stands_for_any_node_on_either_end() {
    let mut links = links(vec![
        rule("from-s1", "s1", "*", LinkFault::Drop),
        rule("to-ann", "*", "ann", LinkFault::Drop),
    ]);
    let mut passes = |from, to| links.pass(Side::Send, from, to, MessageKind::Session);
    assert_eq!(passes("s1", "balancer"), Verdict::Dropped);
    assert_eq!(passes("s2", "ann"), Verdict::Dropped);
    assert_eq!(passes("s2", "s1"), Verdict::Untouched);
    assert_eq!(links.counts(), [count("from-s1", 1), count("to-ann", 1)]);
}

#[test]
fn delays_add_up() {
    let mut links = links(vec![
        rule("a", "s1", "s2", delay(100, 0)),
        rule("b", "*", "s2", delay(30, 0)),
    ]);
    assert_eq!(
        links
            .pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies(),
        [ms(130)]
    );
    assert_eq!(
        links
            .pass(Side::Send, "s3", "s2", MessageKind::Accept)
            .copies(),
        [ms(30)]
    );
    assert_eq!(links.counts(), [count("a", 1), count("b", 2)]);
}

#[test]
fn a_duplicate_multiplies_what_came_before_it_and_never_without_bound() {
    let twice = || rule("twice", "*", "*", LinkFault::Duplicate { copies: 2 });
    let mut two = links(vec![rule("slow", "*", "*", delay(5, 0)), twice()]);
    assert_eq!(
        two.pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies(),
        [ms(5), ms(5)]
    );
    let thrice = LinkFault::Duplicate { copies: 3 };
    let mut six = links(vec![twice(), rule("thrice", "*", "*", thrice)]);
    assert_eq!(
        six.pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies(),
        [Duration::ZERO; 6]
    );
    let mut many = links((0..10).map(|_| twice()).collect());
    assert_eq!(
        many.pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies(),
        [Duration::ZERO; 16]
    );
}

#[test]
fn drop_wins_in_any_position_and_counts_alone() {
    let mut links = links(vec![
        rule("slow", "*", "*", delay(5, 0)),
        rule("cut", "*", "s2", LinkFault::Drop),
        rule("twice", "*", "*", LinkFault::Duplicate { copies: 2 }),
    ]);
    assert_eq!(
        links
            .pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies(),
        []
    );
    assert_eq!(
        links.counts(),
        [count("slow", 0), count("cut", 1), count("twice", 0)]
    );
}

#[test]
fn loading_returns_the_old_counts_and_carries_on_those_of_the_same_id() {
    let mut links = links(vec![
        rule("cut", "s1", "s2", LinkFault::Drop),
        rule("slow", "s1", "s3", delay(5, 0)),
        rule("cut", "s2", "s1", LinkFault::Drop),
    ]);
    links.pass(Side::Send, "s1", "s2", MessageKind::Accept);
    links.pass(Side::Send, "s2", "s1", MessageKind::Accept);
    links.pass(Side::Send, "s1", "s3", MessageKind::Accept);
    let load = |links: &mut Links, generation, rules| links.load(LinkRules { generation, rules });

    let old = load(
        &mut links,
        2,
        vec![
            rule("new", "s3", "s1", LinkFault::Drop),
            rule("cut", "s1", "s2", LinkFault::Drop),
        ],
    );
    assert_eq!(old, [count("cut", 2), count("slow", 1)]);
    assert_eq!(links.generation(), 2);
    links.pass(Side::Send, "s1", "s2", MessageKind::Accept);
    assert_eq!(links.counts(), [count("new", 0), count("cut", 3)]);

    assert_eq!(
        load(&mut links, 3, vec![]),
        [count("new", 0), count("cut", 3)]
    );
    load(
        &mut links,
        4,
        vec![rule("cut", "s1", "s2", LinkFault::Drop)],
    );
    assert_eq!(links.counts(), [count("cut", 0)]);
}

#[test]
fn a_probability_is_the_share_of_messages_affected() {
    for (probability, min, max) in [
        (0.0, 0, 0),
        (0.1, 900, 1100),
        (0.5, 4800, 5200),
        (1.0, 10_000, 10_000),
    ] {
        let mut lossy = rule("lossy", "*", "*", LinkFault::Drop);
        lossy.probability = probability;
        let mut links = links(vec![lossy]);
        let dropped = (0..10_000)
            .filter(|_| links.pass(Side::Send, "s1", "s2", MessageKind::Accept) == Verdict::Dropped)
            .count();
        assert!(
            (min..=max).contains(&dropped),
            "{dropped} of 10000 dropped at {probability}"
        );
        assert_eq!(links.counts(), [count("lossy", dropped as u64)]);
    }
}

#[test]
fn jitter_spreads_evenly_around_the_delay() {
    let mut links = links(vec![rule("slow", "*", "*", delay(100, 40))]);
    let mut delays: Vec<Duration> = (0..1000)
        .map(|_| {
            links
                .pass(Side::Send, "s1", "s2", MessageKind::Accept)
                .copies()[0]
        })
        .collect();
    delays.sort();
    assert!(delays[0] >= ms(60) && delays[0] < ms(62), "{:?}", delays[0]);
    assert!(delays[999] <= ms(140) && delays[999] > ms(138));
    assert!(delays[500] > ms(95) && delays[500] < ms(105));
}

#[test]
fn jitter_larger_than_the_delay_never_reaches_into_the_past() {
    let mut links = links(vec![rule("slow", "*", "*", delay(1, 40))]);
    for _ in 0..1000 {
        let delay = links
            .pass(Side::Send, "s1", "s2", MessageKind::Accept)
            .copies()[0];
        assert!(delay <= ms(41));
    }
}

#[test]
fn reordered_messages_overtake_each_other_within_the_time_given() {
    let reorder = LinkFault::Reorder { within_us: 50_000 };
    let mut links = links(vec![rule("mixed", "*", "*", reorder)]);
    let delays: Vec<Duration> = (0..1000)
        .map(|_| {
            links
                .pass(Side::Send, "s1", "s2", MessageKind::Accept)
                .copies()[0]
        })
        .collect();
    assert!(delays.iter().all(|&by| by > Duration::ZERO && by <= ms(50)));
    assert!(delays.iter().any(|&by| by > ms(45)));
    let overtaken = delays.windows(2).filter(|pair| pair[1] < pair[0]).count();
    assert!(overtaken > 400, "{overtaken}");
}

#[test]
fn a_delayed_message_holds_back_no_other() {
    let mut slow = rule("slow", "s1", "s2", delay(30_000, 0));
    slow.kinds = vec![MessageKind::Commit];
    slow.probability = 0.5;
    let mut links = links(vec![slow]);
    let commits: Vec<Verdict> = (0..100)
        .map(|_| {
            // An unmatched message passes at once, whatever is in flight.
            let accept = links.pass(Side::Send, "s1", "s2", MessageKind::Accept);
            assert_eq!(accept, Verdict::Untouched);
            links.pass(Side::Send, "s1", "s2", MessageKind::Commit)
        })
        .collect();
    let held = Verdict::Copies(vec![ms(30_000)]);
    assert!(commits.contains(&held));
    // Nor does a delay depend on earlier delays.
    for commit in commits {
        assert!(commit == held || commit == Verdict::Untouched);
    }
}

fn any_rule() -> impl Strategy<Value = Rule> {
    let node = || prop::sample::select(vec!["s1", "s2", "ann", "*"]);
    let distribution = prop::sample::select(vec![
        Distribution::Uniform,
        Distribution::Normal,
        Distribution::Exponential,
        Distribution::Pareto,
    ]);
    let fault = prop_oneof![
        Just(LinkFault::Drop),
        (0..90u64, 1..50u64, distribution).prop_map(|(by, jitter, distribution)| {
            LinkFault::Delay {
                by_us: by * MILLISECOND_US,
                jitter_us: jitter * MILLISECOND_US,
                distribution,
            }
        }),
        (2..4u32).prop_map(|copies| LinkFault::Duplicate { copies }),
        (1..50_000u64).prop_map(|within_us| LinkFault::Reorder { within_us }),
    ];
    let kinds = prop::sample::subsequence(vec![MessageKind::Accept, MessageKind::Session], 0..=2);
    let on = prop_oneof![Just(Side::Send), Just(Side::Receive)];
    ("[a-c]", node(), node(), kinds, on, 0.0..=1.0f64, fault).prop_map(
        |(id, from, to, kinds, on, probability, fault)| Rule {
            id,
            from: from.into(),
            to: to.into(),
            kinds,
            types: Vec::new(),
            ports: Vec::new(),
            on,
            probability,
            what: fault,
        },
    )
}

type TestMessage = (Side, &'static str, &'static str, MessageKind);

fn any_message() -> impl Strategy<Value = TestMessage> {
    let node = || prop::sample::select(vec!["s1", "s2", "ann"]);
    let kind = prop::sample::select(vec![
        MessageKind::Accept,
        MessageKind::Session,
        MessageKind::Commit,
    ]);
    let side = prop_oneof![Just(Side::Send), Just(Side::Receive)];
    (side, node(), node(), kind)
}

fn run(seed: u64, table: &LinkRules, messages: &[TestMessage]) -> (Vec<Verdict>, Vec<LinkCount>) {
    let mut links = Links::new(seed);
    links.load(table.clone());
    let verdicts = messages
        .iter()
        .map(|&(side, from, to, kind)| links.pass(side, from, to, kind))
        .collect();
    (verdicts, links.counts())
}

proptest! {
    #![proptest_config(test_settings::seeded(256))]

    #[test]
    fn the_seed_decides_everything(
        seed: u64,
        rules in prop::collection::vec(any_rule(), 0..6),
        messages in prop::collection::vec(any_message(), 0..60),
    ) {
        let table = LinkRules { generation: 1, rules };
        prop_assert_eq!(run(seed, &table, &messages), run(seed, &table, &messages));
    }

    /// The matching rules bound the verdict for every random sample.
    #[test]
    fn a_verdict_stays_within_what_the_matching_rules_allow(
        seed: u64,
        rules in prop::collection::vec(any_rule(), 0..6),
        messages in prop::collection::vec(any_message(), 1..60),
    ) {
        let table = LinkRules { generation: 1, rules };
        let (verdicts, counts) = run(seed, &table, &messages);
        let mut disturbed = 0;
        for (&(side, from, to, kind), verdict) in messages.iter().zip(&verdicts) {
            let matching: Vec<&Rule> = table.rules.iter()
                .filter(|rule| rule.on == side
                    && [from, "*"].contains(&rule.from.as_str())
                    && [to, "*"].contains(&rule.to.as_str())
                    && (rule.kinds.is_empty() || rule.kinds.contains(&kind)))
                .collect();
            let can_drop = matching.iter().any(|rule| rule.what == LinkFault::Drop);
            let max: usize = matching.iter().map(|rule| match rule.what {
                LinkFault::Duplicate { copies } => copies as usize,
                _ => 1,
            }).product();
            let longest_us: u64 = matching.iter().map(|rule| match rule.what {
                LinkFault::Delay { by_us, jitter_us, distribution } => {
                    distribution.max_us(by_us, jitter_us)
                }
                LinkFault::Reorder { within_us } => within_us,
                LinkFault::Drop | LinkFault::Duplicate { .. } | LinkFault::Refuse | LinkFault::Reset | LinkFault::Bandwidth { .. } => 0,
            }).sum();
            match verdict {
                Verdict::Untouched => prop_assert_eq!(verdict.copies(), [Duration::ZERO]),
                Verdict::Broken => prop_assert!(false, "only connections break"),
                Verdict::Dropped => {
                    prop_assert!(can_drop);
                    prop_assert_eq!(verdict.copies().len(), 0);
                    disturbed += 1;
                }
                Verdict::Copies(copies) => {
                    prop_assert!(!matching.is_empty());
                    prop_assert!(!copies.is_empty());
                    prop_assert!(copies.len() <= max);
                    prop_assert!(copies.iter().all(|copy| copy.as_micros() <= u128::from(longest_us)));
                    disturbed += 1;
                }
            }
        }
        // Every affected message counts as a hit of some rule, and no untouched message does.
        let hits: u64 = counts.iter().map(|count| count.hits).sum();
        prop_assert!(hits >= disturbed);
        prop_assert_eq!(hits == 0, disturbed == 0);
    }
}

#[test]
fn messages_queue_on_a_bandwidth_limited_link() {
    let bytes_per_s = 1000.try_into().expect("not 0");
    let mut links = links(vec![
        rule("narrow", "s1", "*", LinkFault::Bandwidth { bytes_per_s }),
        rule("far", "s1", "s3", delay(5, 0)),
    ]);
    let mut send = |from, to, bytes, now_ms| {
        let verdict = links.pass(Side::Send, from, to, MessageKind::Accept);
        let verdict = links.queue(from, to, verdict, || (bytes, ms(now_ms)));
        verdict.copies().to_vec()
    };
    assert_eq!(send("s1", "s2", 100, 0), [ms(100)]);
    assert_eq!(send("s1", "s2", 150, 10), [ms(240)]);
    assert_eq!(send("s1", "s2", 1, 49), [], "the queue is full");
    assert_eq!(send("s1", "s2", 1, 50), [ms(201)]);
    assert_eq!(send("s1", "s3", 10, 50), [ms(15)], "a queue of its own");
    assert_eq!(send("s2", "s1", 10, 50), [ms(0)]);
    assert_eq!(
        send("s1", "s2", 900, 9000),
        [ms(900)],
        "nothing is saved up"
    );
    assert_eq!(links.counts(), [count("narrow", 6), count("far", 1)]);
}

#[test]
fn a_heal_ends_only_its_own_share_of_each_copy() {
    let bytes_per_s = 1000.try_into().expect("not 0");
    let mut rules = vec![
        rule("far", "s1", "s2", delay(20_000, 0)),
        rule("twice", "s1", "s2", LinkFault::Duplicate { copies: 2 }),
        rule("narrow", "s1", "s2", LinkFault::Bandwidth { bytes_per_s }),
        rule("near", "s1", "s2", delay(5, 0)),
    ];
    let mut way = crate::link::DirectedLink::new(1, "s1", "s2", &LinkRules::default());
    let table = |rules: &[Rule]| LinkRules {
        generation: 1,
        rules: rules.to_vec(),
    };
    way.load(&table(&rules));
    let verdict = way.pass(Side::Send);
    let verdict = way.queue(Side::Send, verdict, || (100, ms(0)));
    let holds = way.take_holds(&verdict);
    let totals = || Vec::from_iter(holds.iter().map(Hold::total));
    assert_eq!(totals(), verdict.copies());
    assert_eq!(totals(), [ms(20_105), ms(20_205)]);
    let all = rules.clone();
    for expected_ms in [[105, 205], [105, 205], [5, 5], [0, 0]] {
        rules.remove(0);
        way.load(&table(&rules));
        assert_eq!(totals(), expected_ms.map(ms));
    }
    // A fault that is injected again does not take back the messages that it released.
    way.load(&table(&all));
    assert_eq!(totals(), [ms(0), ms(0)]);
}
