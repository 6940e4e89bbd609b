use super::*;
use paxosctl_faults::host::ClockRate;

#[test]
fn durations() {
    let micros = |text: &str| duration(text).map(|d| d.as_micros());
    assert_eq!(micros("250us"), Ok(250));
    assert_eq!(micros("150ms"), Ok(150_000));
    assert_eq!(micros("1.5s"), Ok(1_500_000));
    assert_eq!(micros("1m30s"), Ok(90_000_000));
    assert_eq!(micros("0s"), Ok(0));
    assert_eq!(micros("24h"), Ok(86_400_000_000));
    for (text, same) in [
        ("1 s", "1s"),
        ("500 ms", "500ms"),
        ("1m 30s", "90s"),
        ("2 minutes", "2m"),
        ("1 min", "1m"),
        ("10SEC", "10s"),
        ("0", "0s"),
        ("1d", "24h"),
        ("0.5 days", "12h"),
    ] {
        assert_eq!(duration(text), duration(same), "{text}");
        assert!(duration(text).is_ok(), "{text}");
    }
    let comma = duration("1,5s").map_err(|error| error.help);
    assert_eq!(comma, Err("write 1.5s, with a decimal point".to_owned()));
    for bad in [
        "", "s", "1", "1.5", "-1s", "1s1s", "30s1m", "1.2.3s", "25h", "1e3s", "∞s", "2d",
    ] {
        assert!(duration(bad).is_err(), "{bad}");
    }
    assert_eq!(
        duration("5").map_err(|error| (error.message, error.help)),
        Err((
            "`5` has no unit".to_owned(),
            "did you mean 5s or 5ms?".to_owned()
        ))
    );
}

#[test]
fn durations_round_trip() {
    for text in ["0s", "250us", "150ms", "1s", "1.5s", "90s"] {
        assert_eq!(duration(text).map(format_duration), Ok(text.to_owned()));
    }
}

#[test]
fn clock_jumps_rates_and_sizes() {
    let s = Duration::from_secs;
    assert_eq!(signed_duration("30s"), Ok((s(30), false)));
    assert_eq!(signed_duration("+1m"), Ok((s(60), false)));
    assert_eq!(signed_duration("-30s"), Ok((s(30), true)));
    for invalid in ["", "-", "--3s", "30", "0s", "-0s", "101y"] {
        assert!(signed_duration(invalid).is_err(), "{invalid}");
    }
    for (text, days, formatted) in [
        ("15d", 15, "15d"),
        ("2w", 14, "14d"),
        ("1y 365d", 730, "2y"),
    ] {
        assert_eq!(signed_duration(text), Ok((s(days * 86_400), false)));
        assert_eq!(show_jump(s(days * 86_400)), formatted);
    }
    let limit = signed_duration("-101y").map_err(|invalid| invalid.help);
    assert_eq!(limit, Err("a clock can jump by at most 100y".to_owned()));
    for (text, millionths) in [
        ("1.0002", 1_000_200),
        ("1.0006", 1_000_600),
        ("+200ppm", 1_000_200),
        ("-50 ppm", 999_950),
    ] {
        let rate = clock_rate(text);
        assert_eq!(rate, Ok(ClockRate::from_millionths(millionths)), "{text}");
    }
    assert_eq!(clock_rate("1.5"), Ok(ClockRate::from_millionths(1_500_000)));
    assert_eq!(clock_rate("0.01"), Ok(ClockRate::from_millionths(10_000)));
    assert_eq!(clock_rate("2×"), Ok(ClockRate::from_millionths(2_000_000)));
    for invalid in [
        "",
        "1",
        "1.0000001",
        "0ppm",
        "-1000000ppm",
        "0.001",
        "-1",
        "101",
        "NaN",
        "inf",
        "fast",
    ] {
        assert!(clock_rate(invalid).is_err(), "{invalid}");
    }
    for (text, count) in [
        ("0", 0),
        ("512", 512),
        ("64KiB", 65536),
        ("1.5 MiB", 1572864),
        ("2kB", 2000),
        ("64KB", 64_000),
        ("64k", 64_000),
        ("64 Ki", 65_536),
        ("1GB", 1_000_000_000),
    ] {
        assert_eq!(bytes(text), Ok(count), "{text}");
    }
    for invalid in [
        "",
        "KiB",
        "64X",
        "64 K B",
        "-1",
        "1.5",
        "2TiB",
        "9999999MiB",
        "1e3",
    ] {
        assert!(bytes(invalid).is_err(), "{invalid}");
    }
    assert_eq!(bytes(&format_bytes(65536)), Ok(65536));
    assert_eq!(format_bytes(700), "700B");
}

#[test]
fn numbers() {
    assert_eq!(whole_number("3", 1, 9), Ok(3));
    assert!(whole_number("0", 1, 9).is_err());
    assert!(whole_number("3.0", 1, 9).is_err());
    assert_eq!(share("100%"), Ok(1.0));
    assert_eq!(share("0.25"), Ok(0.25));
    for bad in ["0", "101%", "-1", "NaN", "half", "%"] {
        assert!(share(bad).is_err(), "{bad}");
    }
    for (input, suggestion) in [("99", "99%"), ("99,9%", "99.9%"), ("0,5", "0.5")] {
        let help = share(input).map_err(|error| error.help);
        assert_eq!(help, Err(format!("did you mean {suggestion}?")));
    }
    for text in ["100%", "14%", "0.001%", "0.123456789"] {
        assert_eq!(share(text).map(format_share), Ok(text.to_owned()));
    }
    for text in ["200/s", "200 / sec", "12000/min"] {
        assert_eq!(rate(text), Ok(200.0), "{text}");
    }
    assert_eq!(
        rate("50").map_err(|error| error.help),
        Err("write a rate per second: 50/s".to_owned())
    );
    for bad in ["200", "0/s", "-1/s", "inf/s", "x/s"] {
        assert!(rate(bad).is_err(), "{bad}");
    }
    assert_eq!(byte_range("32..256"), Ok((32, 256)));
    assert_eq!(byte_range("64"), Ok((64, 64)));
    assert_eq!(byte_range("512..4KiB"), Ok((512, 4096)));
    for text in ["64", "32..256", "512..4KiB"] {
        assert_eq!(byte_range(text).map(format_byte_range), Ok(text.to_owned()));
    }
    for text in ["3s", "1.5s..2s"] {
        assert_eq!(
            duration_range(text).map(format_duration_range),
            Ok(text.to_owned())
        );
    }
    for bad in [
        "256..32",
        "0..3",
        "1..",
        "1...3",
        "1..99999999",
        "1..4GiB",
        "1MiB",
        "x",
    ] {
        assert!(byte_range(bad).is_err(), "{bad}");
    }
}

#[test]
fn ranges_and_booleans_accept_all_spellings() {
    let s = Duration::from_secs;
    for text in ["2s..4s", "2s - 4s", "2s…4s"] {
        assert_eq!(duration_range(text), Ok((s(2), s(4))), "{text}");
    }
    assert_eq!(byte_range("32-256"), Ok((32, 256)));
    for text in ["true", "True", "TRUE", "yes"] {
        assert_eq!(boolean(text), Ok(true), "{text}");
    }
    for text in ["false", "False", "no", "Off"] {
        assert_eq!(boolean(text), Ok(false), "{text}");
    }
    assert!(boolean("1").is_err());
}

#[test]
fn message_kind_names_round_trip() {
    for (name, known) in KINDS {
        assert_eq!(kinds(name), Ok(known));
        assert_eq!(kind_names(known), [name]);
    }
    let covered = |kind: &MessageKind| KINDS.iter().any(|(_, known)| known.contains(kind));
    assert!(MessageKind::ALL.iter().all(covered));
    assert_eq!(
        kind_names(&[MessageKind::Request, MessageKind::LogRead]),
        ["request", "log-read"]
    );
    assert_eq!(
        kinds("comit").map_err(|wrong| wrong.help),
        Err("did you mean `commit`?".to_owned())
    );
}

#[test]
fn near_misses_are_found_and_far_ones_are_not() {
    let names = ["kill", "restart_after", "leader", "s1"];
    let near = |input| closest(input, names.iter().copied());
    assert_eq!(near("kil"), Some("kill"));
    assert_eq!(near("klil"), Some("kill"));
    assert_eq!(near("restart-after"), Some("restart_after"));
    assert_eq!(near("Leader"), Some("leader"));
    assert_eq!(near("s2"), None);
    assert_eq!(near("banana"), None);
}

#[test]
fn a_bandwidth_is_in_bytes_or_in_bits() {
    for (input, formatted) in [
        ("1MB/s", "1MB/s"),
        (" 1.5 MB/sec", "1500kB/s"),
        ("64KiB/s", "64KiB/s"),
        ("8Mbit/s", "1MB/s"),
        ("8 Mbps", "1MB/s"),
        ("56kbit", "7kB/s"),
    ] {
        assert_eq!(byte_rate(input).map(format_byte_rate), Ok(formatted.into()));
    }
    for invalid in ["1MB", "1mb/s", "0B/s", "999B/s", "fast", "/s", "-1MB/s"] {
        assert!(byte_rate(invalid).is_err(), "{invalid}");
    }
}
