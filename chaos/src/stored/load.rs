//! The stored form of a [`Load`]. A load on an external system stores its [`KafkaOptions`] in two weights of `mix`,
//! which only the chat uses otherwise. [`super::description`] explains `remote = "Self"`.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::plan::{Load, Mix};
use crate::workload::KafkaOptions;

/// The options in the stored `mix` of a load on an external system.
pub fn decode_kafka_options(mix: Mix) -> KafkaOptions {
    KafkaOptions {
        subscribes: mix.history > 0,
        abort_ppm: mix.leave.checked_sub(1),
    }
}

/// The chat's mix and the Kafka options in a stored `mix`. `has_work` is whether the load has a `work`, and so runs on
/// an external system.
pub fn decode_mix(mix: Mix, has_work: bool) -> (Mix, KafkaOptions) {
    if !has_work {
        return (mix, KafkaOptions::default());
    }
    let without_options = Mix {
        history: 0,
        leave: 0,
        ..mix
    };
    (without_options, decode_kafka_options(mix))
}

/// The stored `mix` of a load.
pub fn encode_mix(mix: Mix, options: KafkaOptions) -> Mix {
    if options == KafkaOptions::default() {
        return mix;
    }
    Mix {
        history: options.subscribes.into(),
        leave: options.abort_ppm.map_or(0, |ppm| ppm.saturating_add(1)),
        ..mix
    }
}

impl Serialize for Load {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let stored = Load {
            mix: encode_mix(self.mix, self.kafka),
            ..self.clone()
        };
        Load::serialize(&stored, to)
    }
}

impl<'de> Deserialize<'de> for Load {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Load, D::Error> {
        let mut load = Load::deserialize(from)?;
        (load.mix, load.kafka) = decode_mix(load.mix, load.work.is_some());
        Ok(load)
    }
}
