# How paxosctl runs your system. `paxosctl system show reference` explains every key and placeholder.
version: 1
name: kv

servers:
  # {i}, {ip} and {dir} are this server's number, address and data directory; {servers:7000} lists all servers.
  # No shell runs the command, and ./ is relative to this file.
  start: "./kv --id {i} --listen {ip}:7000 --peers {servers:7000} --data {dir}/data"
  ready: {tcp: 7000}       # or {prints: "serving"}, {http: {port: 8080, path: /health}}

# Your own client, which reads and writes JSON lines, or a built-in one such as etcd, redis, postgres or http.
clients: {run: "./kv-client {server:7000} {servers:7000}"}
# clients: {speaks: http, port: 7000, read: "GET /{key}", write: "PUT /{key} {value}"}

# leader: {run: "./kv leader {ip}:7000"}    # prints the leader's address, so that faults can target `leader`
# digest: {run: "./kv dump {ip}:7000"}      # prints this replica's own state, so that a corrupt follower is found
# events: {restored: "installed snapshot"}  # a log line; make snapshots frequent, or short runs never reach that code
# require: [restored]                       # without the event, a run or a search is inconclusive
# forbid: [panic]                           # a panic or an uncaught exception is a violation, even if the server lives on

workloads: [register]      # or set, log, queue, counter
claims: linearizable       # or durable, if reads may be stale
