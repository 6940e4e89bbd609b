# Defragmentation commits applied entries without the consistent index, so a member that dies before its next commit
# applies them twice. Its revisions then run ahead, and this workload uses revisions as ids.
version: 1
system:
  name: etcd
  needs: {curl: "sudo apt-get install -y curl"}
  lists:
    peers: {each: "{name}=http://{ip}:2380", join: ","}
  servers:
    start: >
      etcd --name {name} --data-dir {dir}/data
      --listen-client-urls http://{ip}:2379 --advertise-client-urls http://{ip}:2379
      --listen-peer-urls http://{ip}:2380 --initial-advertise-peer-urls http://{ip}:2380 --initial-cluster {peers}
    ready: {speaks: etcd}
  clients: {speaks: etcd}
  do:
    defrag: "sh -c 'curl --data {} {ip}:2379/v3/maintenance/defragment >/dev/null 2>&1 &'"
  workloads: [unique-ids]
workload: unique-ids
cluster: {servers: 3}
traffic:
  - {at: 0s, for: 32s, load: {clients: 18, rate: 120/s}}
faults:
  - {at: 2s, every: 10s, times: 3, do: {defrag: s3}}
  - {when: {renames: {s3: "db.tmp.*"}}, times: 3, kill: s3, restart_after: 100ms}
settle: 30s
