# The server exits if the call that the trigger holds is not repeated correctly.
version: 1
system:
  name: held
  servers: {count: 1, start: "sh -ec 'id_server & sleep 1; mkdir made; wait'", ready: {tcp: 7000}}
  clients: {speaks: lines}
  workloads: [unique-ids]
traffic:
  - {at: 0s, for: 2s, load: {clients: 1, rate: 10/s}}
faults:
  - {when: {creates: {s1: made}, stage: before, and: 100ms}, for: 300ms, pause: s1}
