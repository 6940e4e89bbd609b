# A member does not advance the position of a watch that keeps up. After the member restores a snapshot, the watch
# repeats its events from that old position. The leader sends a snapshot only for a lag of over 5,000 entries.
version: 1
system: {use: etcd, arguments: "--snapshot-count 500"}
workload: watch
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 55s, load: {clients: 3, rate: 5/s, mix: {send: 1}}}
  - {at: 0s, for: 55s, load: {clients: 6, rate: 12/s, mix: {poll: 1}, watches: 1}}
  - {at: 5s, for: 34s, load: {clients: 60, rate: 700/s, mix: {send: 1}}}
faults:
  # After a silent partition, old connections would deliver their buffered entries first.
  - {at: 3s, for: 37s, refuse: {link: "s3 <-> rest"}}
  - {at: 3s, for: 1s, reset: {link: "s3 <-> rest"}}
settle: 30s
