# etcd with the settings of a kubeadm cluster, without TLS.
version: 1
name: etcd
lists:
  peers: {each: "{name}=http://{ip}:2380", join: ","}
servers:
  start: >
    etcd --name {name} --data-dir {dir}/data --snapshot-count 10000
    --listen-client-urls http://{ip}:2379 --advertise-client-urls http://{ip}:2379
    --listen-peer-urls http://{ip}:2380 --initial-advertise-peer-urls http://{ip}:2380 --initial-cluster {peers}
  ready: {speaks: etcd}
clients: {speaks: etcd}
leader: {speaks: etcd}
position: {speaks: etcd}
workloads: [register, set, mutex, bank, long-fork, unique-ids]
claims: {register: linearizable, set: linearizable, mutex: fenced}
