//! Tests of the generated operations.

use super::*;

fn generator(
    model: Model,
    zipf: Option<f64>,
    bytes: (u32, u32),
    load_position: (u64, u64),
) -> OpGenerator {
    let work = OpMix {
        keys: 10,
        zipf,
        is_pinned: false,
        mix: model.functions().iter().map(|f| (*f, 1)).collect(),
    };
    OpGenerator::new(model, &work, bytes, 7, load_position)
}

#[test]
fn values_are_unique_across_loads_and_within_size_limits() {
    let mut seen = HashSet::new();
    for load_index in 0..3 {
        let mut generator = generator(Model::Log, None, (3, 9), (load_index, 3));
        for _ in 0..500 {
            if let Some(Json::String(text)) = generator.generate().value {
                assert!((3..=9).contains(&text.len()), "{text}");
                assert!(seen.insert(text.clone()), "{text} again");
            }
        }
    }
}

#[test]
fn cas_mostly_expects_the_last_observed_value() {
    let mut generator = generator(Model::Register, None, (0, 0), (0, 1));
    for value in [60, 70] {
        let write = Operation {
            function: OpKind::Write,
            key: Some("k3".into()),
            value: Some(value.into()),
        };
        generator.record_ok(&write, None);
    }
    for (key, right, wrong) in [("k3", json!(70), json!(60)), ("k4", json!(null), json!(70))] {
        let all = std::iter::repeat_with(|| generator.generate());
        let cas = all.filter(|it| it.function == OpKind::Cas && it.key == Some(key.into()));
        let expected: Vec<_> = cas
            .take(200)
            .map(|it| it.value.expect("two")[0].take())
            .collect();
        let count = |value: &Json| expected.iter().filter(|it| *it == value).count();
        assert!((30..70).contains(&count(&wrong)), "{expected:?}");
        assert_eq!(count(&right) + count(&wrong), 200);
    }
}

#[test]
fn witness_keys_do_not_change_the_operation_mix() {
    let plain = |sample: &Operation| (sample.function, sample.value.is_some());
    let mut usual = generator(Model::Register, None, (0, 0), (0, 1));
    let mut leaving = generator(Model::Register, None, (0, 0), (0, 1));
    leaving.enable_witnesses();
    let mut last = HashMap::new();
    for number in 0..1_000 {
        let (one, other) = (usual.generate(), leaving.generate());
        assert_eq!(plain(&one), plain(&other));
        if !other.function.is_read_only() {
            last.insert(other.key.expect("a key").to_string(), number);
        }
    }
    // Keys are retired regularly from the first writes on.
    let mut last: Vec<usize> = last.into_values().collect();
    last.sort_unstable();
    assert!(last[0] < 10, "{last:?}");
    let apart = last.windows(2).map(|pair| pair[1] - pair[0]).max();
    assert!(apart < Some(60), "{last:?}");
    assert!(last.len() < 100, "{}", last.len());
}

#[test]
fn the_private_keys_of_a_single_load_follow_its_own_keys() {
    let mut generator = generator(Model::Register, None, (0, 0), (0, 1));
    generator.enable_witnesses_among(&SharedKeys {
        count: 10,
        scripted: ["k3", "k010", "k4000000000", "x"].map(String::from).into(),
    });
    assert_eq!(generator.key_for(OpKind::Write), 10);
    assert_eq!(generator.witnesses.expect("enabled").next_key, 12);
}

#[test]
fn a_queue_is_not_emptied_while_elements_should_wait_in_it() {
    let mut generator = generator(Model::Queue, None, (0, 0), (0, 1));
    generator.enable_witnesses();
    let mut waiting = 0;
    for number in 0..500 {
        waiting += match generator.generate().function {
            OpKind::Enqueue => 1,
            _ => -1,
        };
        assert!(waiting >= 10 || number < 10, "{waiting} after {number}");
    }
}

#[test]
fn collections_carry_keys_only_on_request() {
    for model in [Model::Set, Model::Log, Model::Queue] {
        let mut generator = generator(model, None, (0, 0), (0, 1));
        generator.enable_witnesses();
        assert!((0..50).all(|_| generator.generate().key.is_none()));
        generator.enable_collection_keys();
        let keys: HashSet<_> = (0..500).map(|_| generator.generate().key).collect();
        let expected = (0..10).map(|key| Some(json!(format!("k{key}"))));
        assert_eq!(keys, expected.collect());
    }
}

#[test]
fn removals_undo_most_acknowledged_additions_once() {
    let work = OpMix::new(1, vec![(OpKind::Add, 1), (OpKind::Remove, 9)]);
    let mut generator = OpGenerator::new(Model::Set, &work, (0, 0), 7, (0, 1));
    let (mut set, mut removals) = (HashSet::new(), 0);
    for _ in 0..700 {
        let operation = generator.generate();
        match operation.function {
            OpKind::Add => assert!(set.insert(operation.value.clone())),
            _ => assert!(set.remove(&operation.value), "{operation}"),
        }
        removals += usize::from(operation.function == OpKind::Remove);
        generator.record_ok(&operation, None);
    }
    assert!(
        set.len() >= 100 && removals > 290,
        "{} and {removals}",
        set.len()
    );
}

#[test]
fn only_the_default_mix_reads_a_large_collection_less_often() {
    let reads = |size: usize, is_pinned| {
        let mix = Model::Log.spec().default_mix.to_vec();
        let work = OpMix {
            is_pinned,
            ..OpMix::new(1, mix)
        };
        let mut generator = OpGenerator::new(Model::Log, &work, (0, 0), 7, (0, 1));
        let read = Operation {
            function: OpKind::Read,
            key: None,
            value: None,
        };
        generator.record_ok(&read, Some(&json!(vec![0; size])));
        (0..10_000).filter(|_| generator.generate() == read).count()
    };
    assert_eq!(reads(20_000, false), reads(0, false));
    assert_eq!(reads(20_001, true), reads(0, false));
    assert_eq!(reads(20_001, false), 7);
}

#[test]
fn zipf_uses_the_first_keys_most() {
    let mut generator = generator(Model::Register, Some(1.0), (0, 0), (0, 1));
    let mut counts = [0; 10];
    for _ in 0..10_000 {
        counts[generator.pick_key() as usize] += 1;
    }
    // The harmonic number of 10 is 2.93.
    assert!((3_200..3_600).contains(&counts[0]), "{counts:?}");
    assert!((250..430).contains(&counts[9]), "{counts:?}");
}
