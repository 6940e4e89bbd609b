//! The name server of hosts that run an image, and of all hosts of a network with a [`Directory`], at the address where Docker has its own.
//!
//! The switch answers the queries, so the host has no extra socket: port 53 stays free for the system under test, and
//! link faults never affect name resolution. Only UDP is served.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use simple_dns::rdata::{A, PTR, RData};
use simple_dns::{
    CLASS, Name, OPCODE, Packet, PacketFlag, QTYPE, Question, RCODE, ResourceRecord, TYPE,
};

use super::packet::Datagram;

/// Configurations name this address, as in nginx's `resolver 127.0.0.11`.
pub(crate) const ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
pub(crate) const RESOLV_CONF: &str = "nameserver 127.0.0.11\noptions ndots:0\n";
const PORT: u16 = 53;
const TTL_SECONDS: u32 = 600;
/// A resolver that honours the TTL must not be blamed for an address that has changed.
const DYNAMIC_TTL_SECONDS: u32 = 1;
/// Size limit of a response without EDNS (RFC 1035, 4.2.1).
const MAX_RESPONSE_BYTES: usize = 512;

/// The names that one host can resolve. A name may have several addresses; an address maps back to its first name.
#[derive(Debug, Default)]
pub(crate) struct Zone(pub Vec<(String, Ipv4Addr)>);

/// The names of a network whose addresses may change. Its hosts find only their own names in `/etc/hosts`.
#[derive(Debug, Default)]
pub struct Directory {
    /// The true addresses.
    pub names: Vec<(String, Ipv4Addr)>,
    /// The faults that change the answers.
    pub faults: Vec<LookupFault>,
    /// The hosts that always get the true addresses.
    pub spared: BTreeSet<String>,
}

/// A wrong answer to other hosts' lookups of one host's names.
#[derive(Debug)]
pub struct LookupFault {
    /// The id under which hits are counted.
    pub rule: String,
    /// The name of the host.
    pub host: String,
    /// Its true address.
    pub address: Ipv4Addr,
    /// `None` if its names do not exist.
    pub answer: Option<Ipv4Addr>,
}

/// The number of wrong answers, by rule and by the host whose name was looked up.
pub type LookupHits = BTreeMap<(String, String), u64>;

/// Passes the query in a frame to `respond`, and frames the response.
fn reply(frame: &[u8], respond: impl FnOnce(&[u8]) -> Option<Vec<u8>>) -> Option<Vec<u8>> {
    let datagram = Datagram::parse(frame).filter(|datagram| datagram.to.port() == PORT)?;
    Some(datagram.reply(&respond(datagram.payload)?))
}

impl Directory {
    /// The frame that answers a query of the host `asker`, or `None` if the frame is not one.
    pub(crate) fn answer(
        &self,
        asker: &str,
        frame: &[u8],
        hits: &mut LookupHits,
    ) -> Option<Vec<u8>> {
        reply(frame, |query| self.respond(asker, query, hits))
    }

    fn respond(&self, asker: &str, query: &[u8], hits: &mut LookupHits) -> Option<Vec<u8>> {
        let questions = Packet::parse(query).ok()?.questions;
        let asks_for = |name: &str| {
            let mut questions = questions
                .iter()
                .filter(|it| it.qtype == QTYPE::TYPE(TYPE::A));
            questions.any(|it| it.qname.to_string().eq_ignore_ascii_case(name))
        };
        let applies = |fault: &&LookupFault| fault.host != asker && !self.spared.contains(asker);
        let mut zone = Zone::default();
        for (name, address) in &self.names {
            let mut answer = Some(*address);
            for fault in self
                .faults
                .iter()
                .filter(applies)
                .filter(|it| it.address == *address)
            {
                answer = answer.and(fault.answer);
                if asks_for(name) {
                    *hits
                        .entry((fault.rule.clone(), fault.host.clone()))
                        .or_default() += 1;
                }
            }
            zone.0.extend(answer.map(|address| (name.clone(), address)));
        }
        zone.respond(query, DYNAMIC_TTL_SECONDS)
    }
}

impl Zone {
    /// The frame that answers a query, or `None` if the frame is not one.
    pub fn answer(&self, frame: &[u8]) -> Option<Vec<u8>> {
        reply(frame, |query| self.respond(query, TTL_SECONDS))
    }

    fn respond(&self, query: &[u8], ttl: u32) -> Option<Vec<u8>> {
        let query = Packet::parse(query).ok()?;
        let mut response = Packet::new_reply(query.id());
        response.set_flags(PacketFlag::AUTHORITATIVE_ANSWER | PacketFlag::RECURSION_AVAILABLE);
        if query.has_flags(PacketFlag::RECURSION_DESIRED) {
            response.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        match &query.questions[..] {
            [question] if query.opcode() == OPCODE::StandardQuery => {
                response.questions.push(question.clone());
                let records = self.records(question);
                if records.is_none() {
                    *response.rcode_mut() = RCODE::NameError;
                }
                let record =
                    |data| ResourceRecord::new(question.qname.clone(), CLASS::IN, ttl, data);
                response
                    .answers
                    .extend(records.into_iter().flatten().map(record));
            }
            _ => *response.rcode_mut() = RCODE::NotImplemented,
        }
        // A response marked as truncated would be retried over TCP, so surplus addresses are left out instead.
        loop {
            let bytes = response.build_bytes_vec_compressed().ok()?;
            if bytes.len() <= MAX_RESPONSE_BYTES || response.answers.pop().is_none() {
                return Some(bytes);
            }
        }
    }

    /// The records of the requested type, or `None` if the name does not exist.
    fn records(&self, question: &Question) -> Option<Vec<RData<'_>>> {
        let asked = question.qname.to_string().to_ascii_lowercase();
        let wants = |kind| [QTYPE::TYPE(kind), QTYPE::ANY].contains(&question.qtype);
        if let Some(reversed) = asked.strip_suffix(".in-addr.arpa") {
            let address = reversed.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes();
            let (name, _) = self
                .0
                .iter()
                .find(|(_, known)| known.to_bits() == address)?;
            let record = RData::PTR(PTR(Name::new_unchecked(name)));
            return Some(wants(TYPE::PTR).then_some(record).into_iter().collect());
        }
        let named = self
            .0
            .iter()
            .filter(|(name, _)| name.eq_ignore_ascii_case(&asked));
        let addresses: BTreeSet<u32> = named.map(|(_, address)| address.to_bits()).collect();
        let wanted = addresses.iter().filter(|_| wants(TYPE::A));
        let records = wanted.map(|&address| RData::A(A { address }));
        (!addresses.is_empty()).then(|| records.collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the response code and the answers.
    fn resolve(zone: &Zone, name: &str, kind: TYPE) -> (RCODE, Vec<String>) {
        ask(|query| zone.respond(query, TTL_SECONDS), name, kind)
    }

    fn ask(
        respond: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
        name: &str,
        kind: TYPE,
    ) -> (RCODE, Vec<String>) {
        let mut query = Packet::new_query(7);
        let name = Name::new_unchecked(name);
        let question = Question::new(name, kind.into(), CLASS::IN.into(), false);
        query.questions.push(question);
        let bytes = respond(&query.build_bytes_vec().expect("a query"));
        let bytes = bytes.expect("a response");
        assert!(bytes.len() <= MAX_RESPONSE_BYTES);
        let response = Packet::parse(&bytes).expect("a valid response");
        assert_eq!(response.id(), 7);
        let answers = response.answers.iter().map(|answer| match &answer.rdata {
            RData::A(record) => Ipv4Addr::from_bits(record.address).to_string(),
            RData::PTR(name) => name.0.to_string(),
            other => panic!("{other:?}"),
        });
        (response.rcode(), answers.collect())
    }

    #[test]
    fn names_and_addresses_resolve() {
        let names = [("kv_1", 1), ("kv", 1), ("kv", 2), ("kv", 2)];
        let names = names.map(|(name, last)| (name.to_owned(), Ipv4Addr::new(10, 0, 0, last)));
        let zone = Zone(names.into());
        for (name, kind, code, answers) in [
            ("KV", TYPE::A, RCODE::NoError, &["10.0.0.1", "10.0.0.2"][..]),
            ("kv_1", TYPE::A, RCODE::NoError, &["10.0.0.1"]),
            // NXDOMAIN here would make resolvers discard the A records.
            ("kv", TYPE::AAAA, RCODE::NoError, &[]),
            ("other", TYPE::A, RCODE::NameError, &[]),
            (
                "1.0.0.10.in-addr.arpa",
                TYPE::PTR,
                RCODE::NoError,
                &["kv_1"],
            ),
            ("9.0.0.10.in-addr.arpa", TYPE::PTR, RCODE::NameError, &[]),
        ] {
            let (actual_code, actual) = resolve(&zone, name, kind);
            assert_eq!(actual_code, code, "{name}");
            assert_eq!(actual, answers, "{name}");
        }
        assert_eq!(zone.respond(b"\x01\x02\x03", 1), None);
    }

    #[test]
    fn a_fault_changes_the_answers_to_other_hosts() {
        let address = |last| Ipv4Addr::new(10, 0, 0, last);
        let fault = |host: &str, last, answer| LookupFault {
            rule: "f1".into(),
            host: host.into(),
            address: address(last),
            answer,
        };
        let names = [("s1", 1), ("s2", 2), ("s3", 3), ("kv", 1), ("kv", 3)];
        let directory = Directory {
            names: names
                .map(|(name, last)| (name.to_owned(), address(last)))
                .into(),
            faults: vec![fault("s1", 1, None), fault("s2", 2, Some(address(9)))],
            spared: ["reader".to_owned()].into(),
        };
        for (asker, name, code, answers, hit_count) in [
            ("s3", "s1", RCODE::NameError, &[][..], 1),
            ("s3", "s2", RCODE::NoError, &["10.0.0.9"], 1),
            ("s2", "kv", RCODE::NoError, &["10.0.0.3"], 1),
            ("s1", "s3", RCODE::NoError, &["10.0.0.3"], 0),
            ("s1", "s1", RCODE::NoError, &["10.0.0.1"], 0),
            ("reader", "s2", RCODE::NoError, &["10.0.0.2"], 0),
        ] {
            let mut hits = LookupHits::new();
            let actual = ask(
                |query| directory.respond(asker, query, &mut hits),
                name,
                TYPE::A,
            );
            assert_eq!(actual.0, code, "{asker} asks for {name}");
            assert_eq!(actual.1, answers, "{asker} asks for {name}");
            assert_eq!(
                hits.values().sum::<u64>(),
                hit_count,
                "{asker} asks for {name}"
            );
        }
    }

    #[test]
    fn long_answer_fits_one_datagram() {
        let names = (1..100).map(|last| ("kv".to_owned(), Ipv4Addr::new(10, 0, 0, last)));
        let (_, answers) = resolve(&Zone(names.collect()), "kv", TYPE::A);
        assert_eq!(answers.len(), 30);
    }
}
