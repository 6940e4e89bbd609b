//! Where container images come from, and the cache in which they lie.

mod support;

use std::process::Command;

use paxosctl_hosts::image::{Cache, Source};
use support::Place;
use support::images::TestImage;

#[test]
fn archives_and_layouts_are_unpacked() {
    let place = Place::new();
    let made = TestImage::redis();
    made.save(&place.path().join("redis.tar"));
    made.layout(&place.path().join("layout"));
    for (typed, cache) in [("redis.tar", "one"), ("./layout", "two")] {
        let source = Source::parse(typed, place.path()).unwrap();
        let image = Cache::at(place.path().join(cache))
            .get(&source, &|_| {})
            .unwrap();
        assert_eq!(image.digest, made.id());
        assert_eq!(image.config.tcp_ports, [6379]);
        assert_eq!(image.owners[0].uid, 999);
        assert!(
            Command::new(image.root.join("bin/true"))
                .status()
                .unwrap()
                .success()
        );
    }
}
