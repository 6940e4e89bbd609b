# A follower retries a slow ReadIndex request under the same id. A delayed heartbeat response for the first attempt then
# confirms the retry, and all reads queued before it, on a leader that has been replaced in the meantime.
version: 1
system: etcd
workload: register
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 62s, load: {clients: 100, rate: 25/s, keys: 2, mix: {read: 1}}}
  - {at: 0s, for: 62s, load: {clients: 50, rate: 10/s, keys: 2, mix: {write: 1}}}
faults:
  # The delay exceeds the retry interval of 500 ms. It grows in steps, so that no follower starts an election.
  - {at: 1s, every: 12s, times: 5, for: 3s, delay: {link: "leader -> followers", by: 380ms}}
  - {at: 2s, every: 12s, times: 5, for: 2s, delay: {link: "leader -> followers", by: 380ms}}
  # The responses and retries arrive just after the old leader has resumed.
  - {at: 3950ms, every: 12s, times: 5, for: 5s, delay: {link: "followers -> leader", by: 3800ms}}
  - {at: 4s, every: 12s, times: 5, for: 3500ms, pause: leader}
settle: 30s
