//! Formats output for terminals and pipes. Text from other users is sanitized, so it cannot move the cursor, change
//! colours or spoof another line.

use paxosctl_engine::fnv::fnv1a;
use paxosctl_node::value::Command;

use super::command::ACTION_PREFIX;
use super::local_time::{Day, LocalTime};

/// Maximum rows and characters of one message on a terminal. The rest is only counted.
const MAX_ROWS: usize = 40;
const MAX_CHARS: usize = 4000;

const DIM: &str = "\x1b[2m";
const BOLD: &str = "\x1b[1m";
const YELLOW: &str = "\x1b[33m";
/// Resets colours and attributes.
pub const RESET: &str = "\x1b[0m";

/// Colours for user names: readable on light and dark backgrounds, and distinct from the yellow of warnings.
const COLOURS: [&str; 6] = [
    "\x1b[36m", "\x1b[32m", "\x1b[35m", "\x1b[94m", "\x1b[95m", "\x1b[31m",
];

/// An item of output for the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DisplayItem {
    /// A chat message.
    Message {
        command: Command,
        /// Whether this session sent it.
        own: bool,
        /// Index in the chat, if it is to be displayed.
        index: Option<u64>,
    },
    /// A one-line status notice.
    Notice(String),
    /// A notice that needs the user's immediate attention.
    Warning(String),
    /// Output lines of a slash command.
    CommandOutput(Vec<String>),
}

/// Properties of the output device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputStyle {
    /// On a terminal, long messages are truncated, line breaks are kept and day changes are marked. Otherwise each
    /// message is exactly one line.
    pub terminal: bool,
    pub colour: bool,
}

/// Formats display items as lines.
#[derive(Debug)]
pub struct Renderer {
    style: OutputStyle,
    local_time: fn(u64) -> Option<LocalTime>,
    /// The day of the last message that was shown.
    day: Option<Day>,
}

impl Renderer {
    /// Messages from `today` get no date header.
    pub fn new(
        style: OutputStyle,
        local_time: fn(u64) -> Option<LocalTime>,
        today: Option<Day>,
    ) -> Renderer {
        Renderer {
            style,
            local_time,
            day: today,
        }
    }

    /// Formats an item as newline-terminated lines.
    pub fn render(&mut self, item: &DisplayItem) -> String {
        match item {
            DisplayItem::Message {
                command,
                own,
                index,
            } => self.message(command, *own, *index),
            DisplayItem::Notice(text) => self.notice(text) + "\n",
            DisplayItem::Warning(text) => {
                self.colorize(YELLOW, &format!("! {}", clean(text))) + "\n"
            }
            DisplayItem::CommandOutput(lines) => lines
                .iter()
                .map(|line| format!("  {}\n", clean(line)))
                .collect(),
        }
    }

    pub fn notice(&self, text: &str) -> String {
        self.colorize(DIM, &format!("· {}", clean(text)))
    }

    /// Formats an own message that has not yet appeared in the chat.
    pub fn pending(&self, text: &str) -> String {
        let text = clean(&text.replace('\n', " ⏎ "));
        self.colorize(DIM, &format!("  …   {text}"))
    }

    fn message(&mut self, command: &Command, own: bool, index: Option<u64>) -> String {
        let time = (self.local_time)(command.at_ms);
        let mut out = match time {
            Some(time) => self.new_day(time.day),
            None => String::new(),
        };
        if let Some(index) = index {
            out += &self.colorize(DIM, &format!("#{index}"));
            out.push(' ');
        }
        let clock = match time {
            Some(time) => format!("{:02}:{:02}", time.hour, time.minute),
            None => "--:--".into(),
        };
        out += &self.colorize(DIM, &clock);
        out.push(' ');
        let name = self.name(&command.name, own);
        let (name, text) = match command.text.strip_prefix(ACTION_PREFIX) {
            Some(action) if self.style.terminal => (format!("* {name} "), action),
            _ => (format!("{name}: "), command.text.as_str()),
        };
        out += &name;
        out += &self.text(text);
        out.push('\n');
        out
    }

    fn new_day(&mut self, day: Day) -> String {
        if !self.style.terminal || self.day == Some(day) {
            return String::new();
        }
        self.day = Some(day);
        self.colorize(DIM, &format!("— {} —", format_day(day))) + "\n"
    }

    fn name(&self, name: &str, own: bool) -> String {
        let clean = match clean(name).trim() {
            "" => "(no name)".to_owned(),
            clean => clean.to_owned(),
        };
        match (own, self.style.colour) {
            (true, true) => self.colorize(BOLD, &clean),
            (true, false) if self.style.terminal => format!("{clean} (you)"),
            (false, true) => self.colorize(colour_of(name), &clean),
            (_, false) => clean,
        }
    }

    fn text(&self, text: &str) -> String {
        let text = text.replace("\r\n", "\n");
        let breaks = [
            '\n', '\r', '\u{2028}', '\u{2029}', '\u{b}', '\u{c}', '\u{85}',
        ];
        let mut rows = text.split(breaks);
        if !self.style.terminal {
            return clean(&rows.collect::<Vec<_>>().join(" ⏎ "));
        }
        let mut out = String::new();
        let mut left = MAX_CHARS;
        let mut cut = 0;
        for (number, row) in rows.by_ref().enumerate() {
            let characters = row.chars().count();
            if number >= MAX_ROWS || left == 0 {
                cut += characters;
                continue;
            }
            if number > 0 {
                out += "\n      ";
            }
            out.extend(row.chars().take(left).map(sanitize_char));
            cut += characters.saturating_sub(left);
            left = left.saturating_sub(characters);
        }
        if cut > 0 {
            let more = format!(" … {cut} more characters");
            out += &self.colorize(DIM, &more);
        }
        out
    }

    fn colorize(&self, code: &str, text: &str) -> String {
        if self.style.colour {
            format!("{code}{text}{RESET}")
        } else {
            text.to_owned()
        }
    }
}

/// Replaces every character that a terminal would interpret.
pub fn clean(text: &str) -> String {
    text.chars().map(sanitize_char).collect()
}

/// Replaces control characters, and bidirectional overrides that could make a line look like another.
pub fn sanitize_char(character: char) -> char {
    match character {
        '\t' => ' ',
        '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}' | '\u{2028}' | '\u{2029}' => '\u{fffd}',
        control if control.is_control() => '\u{fffd}',
        other => other,
    }
}

/// Picks a name's colour by hash, so that it is the same in every window and session.
fn colour_of(name: &str) -> &'static str {
    COLOURS[(fnv1a(name.bytes()) % COLOURS.len() as u64) as usize]
}

fn format_day(day: Day) -> String {
    const WEEKDAYS: [&str; 7] = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"];
    const MONTHS: [&str; 12] = [
        "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec",
    ];
    let name = |names: &[&'static str], number: u8| *names.get(usize::from(number)).unwrap_or(&"?");
    format!(
        "{} {} {} {}",
        name(&WEEKDAYS, day.weekday),
        day.day,
        name(&MONTHS, day.month),
        day.year
    )
}

#[cfg(test)]
mod tests {
    use paxosctl_node::ids::ClientId;

    use super::*;

    /// UTC conversion that is valid for January 1970, which began on a Thursday.
    fn utc(at_ms: u64) -> Option<LocalTime> {
        let minutes = at_ms / 60_000;
        let days = u8::try_from(minutes / 1440).ok()?;
        Some(LocalTime {
            day: Day {
                year: 1970,
                month: 0,
                day: days + 1,
                weekday: (days + 4) % 7,
            },
            hour: (minutes / 60 % 24) as u8,
            minute: (minutes % 60) as u8,
        })
    }

    fn renderer(terminal: bool, colour: bool) -> Renderer {
        let today = utc(0).map(|time| time.day);
        Renderer::new(OutputStyle { terminal, colour }, utc, today)
    }

    fn message(name: &str, at_ms: u64, text: &str) -> DisplayItem {
        DisplayItem::Message {
            command: Command {
                client: ClientId(1),
                seq: 1,
                name: name.into(),
                at_ms,
                text: text.into(),
            },
            own: false,
            index: None,
        }
    }

    fn own(item: DisplayItem) -> DisplayItem {
        match item {
            DisplayItem::Message { command, index, .. } => DisplayItem::Message {
                command,
                own: true,
                index,
            },
            other => other,
        }
    }

    const NOON_MS: u64 = 12 * 3_600_000 + 3 * 60_000;

    #[test]
    fn a_message_shows_its_time_and_speaker() {
        let hi = message("ann", NOON_MS, "hi there");
        assert_eq!(renderer(true, false).render(&hi), "12:03 ann: hi there\n");
        assert_eq!(renderer(false, false).render(&hi), "12:03 ann: hi there\n");
        assert_eq!(
            renderer(true, true).render(&hi),
            "\x1b[2m12:03\x1b[0m \x1b[36mann\x1b[0m: hi there\n"
        );
    }

    #[test]
    fn me_is_shown_as_an_action_on_a_terminal() {
        let waves = message("ann", NOON_MS, "/me waves");
        assert_eq!(renderer(true, false).render(&waves), "12:03 * ann waves\n");
        let line = "12:03 ann: /me waves\n";
        assert_eq!(renderer(false, false).render(&waves), line);
    }

    #[test]
    fn own_name_is_highlighted() {
        let hi = own(message("ann", NOON_MS, "hi"));
        assert_eq!(renderer(true, false).render(&hi), "12:03 ann (you): hi\n");
        assert_eq!(renderer(false, false).render(&hi), "12:03 ann: hi\n");
        assert_eq!(
            renderer(true, true).render(&hi),
            "\x1b[2m12:03\x1b[0m \x1b[1mann\x1b[0m: hi\n"
        );
    }

    #[test]
    fn a_speaker_keeps_a_colour_and_speakers_have_several() {
        let names = ["ann", "bob", "cy", "dan", "eve", "fay", "gus", "hal"];
        let mut colours: Vec<_> = names.iter().map(|name| colour_of(name)).collect();
        assert_eq!(colours[0], colour_of("ann"));
        colours.sort_unstable();
        colours.dedup();
        assert!(colours.len() >= 4, "{colours:?}");
    }

    #[test]
    fn control_sequences_are_sanitized() {
        let nasty = message(
            "\x1b]0;root\x07bob\u{202e}",
            NOON_MS,
            "\x1b[2J\x1b[31mred\u{9b}H\x08\x7f\ttab\u{2066}",
        );
        assert_eq!(
            renderer(true, false).render(&nasty),
            "12:03 \u{fffd}]0;root\u{fffd}bob\u{fffd}: \
             \u{fffd}[2J\u{fffd}[31mred\u{fffd}H\u{fffd}\u{fffd} tab\u{fffd}\n"
        );
        assert_eq!(
            renderer(true, false).render(&DisplayItem::Warning("lost s1 (\x1b[2J)".into())),
            "! lost s1 (\u{fffd}[2J)\n"
        );
        assert_eq!(
            renderer(true, false).render(&DisplayItem::CommandOutput(vec!["s1  \x1bc".into()])),
            "  s1  \u{fffd}c\n"
        );
        for byte in (0..=0x1f).chain(0x7f..=0x9f) {
            let character = char::from(byte);
            assert!(!sanitize_char(character).is_control(), "{byte:#x}");
        }
    }

    #[test]
    fn a_line_break_cannot_pretend_to_be_a_message() {
        let two = message("bob", NOON_MS, "one\r\n12:03 ann: two\u{2028}three");
        assert_eq!(
            renderer(true, false).render(&two),
            "12:03 bob: one\n      12:03 ann: two\n      three\n"
        );
        assert_eq!(
            renderer(false, false).render(&two),
            "12:03 bob: one ⏎ 12:03 ann: two ⏎ three\n"
        );
    }

    #[test]
    fn a_name_is_never_empty() {
        let hi = message(" \t", NOON_MS, "hi");
        assert_eq!(renderer(true, false).render(&hi), "12:03 (no name): hi\n");
    }

    #[test]
    fn a_huge_message_does_not_fill_the_terminal() {
        let long = message("bob", NOON_MS, &"é".repeat(MAX_CHARS + 7));
        let rendered = renderer(true, false).render(&long);
        assert!(rendered.ends_with("éé … 7 more characters\n"), "{rendered}");
        let whole = renderer(false, false).render(&long);
        assert_eq!(whole.chars().count(), "12:03 bob: \n".len() + MAX_CHARS + 7);
        let rows = message("bob", NOON_MS, &"x\n".repeat(100));
        let rendered = renderer(true, false).render(&rows);
        assert_eq!(rendered.lines().count(), MAX_ROWS);
        assert!(rendered.ends_with("x … 60 more characters\n"), "{rendered}");
    }

    #[test]
    fn a_change_of_the_day_is_marked_on_a_terminal() {
        let day_ms = 86_400_000;
        let mut renderer = renderer(true, false);
        assert_eq!(renderer.render(&message("a", 0, "x")), "00:00 a: x\n");
        assert_eq!(
            renderer.render(&message("a", day_ms, "y")),
            "— Fri 2 Jan 1970 —\n00:00 a: y\n"
        );
        assert_eq!(
            renderer.render(&message("a", day_ms + 60_000, "z")),
            "00:01 a: z\n"
        );
    }

    #[test]
    fn out_of_range_time_is_not_shown() {
        let hi = message("a", u64::MAX, "x");
        assert_eq!(renderer(true, false).render(&hi), "--:-- a: x\n");
    }

    #[test]
    fn message_index_comes_first() {
        let DisplayItem::Message { command, own, .. } = message("a", 0, "x") else {
            unreachable!("made as a message")
        };
        let index = Some(17);
        let item = DisplayItem::Message {
            command,
            own,
            index,
        };
        assert_eq!(renderer(false, false).render(&item), "#17 00:00 a: x\n");
    }
}
