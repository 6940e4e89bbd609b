//! The operations of the `watch` workload on etcd.

use paxosctl_engine::workload::watch::{Poll, Snapshot};
use serde_json::{Value, json};

use super::watch::{METHOD, PREFIX, WatchStream, key_name};
use super::{Etcd, KeyValue, RANGE, base64, bytes, call, prefix_range, value};
use crate::clients::args::Reads;
use crate::clients::etcd_client::EtcdClient;
use crate::clients::grpc::GrpcStream;
use crate::clients::stream::{BufferedStream, OpError, protocol_error};
use crate::clients::value_codec::encode_value;

/// Puts or deletes a key. Returns the revision, or `null` if there was nothing to delete.
pub async fn send(
    client: &mut EtcdClient,
    key: &str,
    value: Option<&Value>,
) -> Result<Value, OpError> {
    let key = base64(&format!("{PREFIX}{key}"));
    let (method, request) = match value {
        Some(value) => (
            "kv/put",
            json!({ "key": key, "value": base64(&encode_value(value)) }),
        ),
        None => ("kv/deleterange", json!({ "key": key })),
    };
    let response = call(client, method, &request).await?;
    match (value, response.deleted.as_str()) {
        (None, "" | "0") => Ok(Value::Null),
        _ => revision(&response.header.revision).map(Value::from),
    }
}

impl Etcd {
    pub(super) async fn snapshot(&self, client: &mut EtcdClient) -> Result<Value, OpError> {
        let mut range = prefix_range(PREFIX);
        range["serializable"] = (self.reads == Reads::Serializable).into();
        let response = call(client, RANGE, &range).await?;
        let put = |pair: &KeyValue| {
            Ok((
                revision(&pair.mod_revision)?,
                key_name(&bytes(&pair.key)?),
                value(pair)?,
            ))
        };
        let snapshot = Snapshot {
            revision: revision(&response.header.revision)?,
            events: response
                .kvs
                .iter()
                .map(put)
                .collect::<Result<_, OpError>>()?,
        };
        Ok(json!(snapshot))
    }

    /// Polls the stream to the client's server. The stream outlives failed writes, but not a failed poll.
    pub(super) async fn poll(
        &self,
        client: &mut EtcdClient,
        poll: &Poll,
    ) -> Result<Value, OpError> {
        let mut stream = match self.stream.take() {
            Some((server, stream)) if server == client.address.text => stream,
            _ => {
                let probe = json!({ "key": base64(PREFIX), "serializable": true });
                // The call obtains or renews the token, if one is needed.
                call(client, RANGE, &probe).await?;
                let wire = BufferedStream::connect_plain(&client.address).await?;
                WatchStream::new(
                    GrpcStream::open(wire, &client.address, METHOD, self.auth.token()).await?,
                )
            }
        };
        let batches = stream.poll(poll).await?;
        self.stream.set(Some((client.address.text.clone(), stream)));
        Ok(json!(batches))
    }
}

fn revision(text: &str) -> Result<u64, OpError> {
    text.parse()
        .map_err(|_| protocol_error("etcd", text.as_bytes()))
}
