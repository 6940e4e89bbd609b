version: 1
name: pysyncobj
about: a Python object, replicated by Raft
servers:
  files: {leader: ""}
  start: "paxosctl serve {ip}:7000 release-python {here}/replica.py {ip}:4321 {others:4321}"
  ready: {tcp: 7000, run: "test -s {dir}/leader"}
leader: {run: "cat {dir}/leader"}
clients: {speaks: lines}
workloads: [set]
claims: durable
# The journal is never synced.
survives: [process, network]
