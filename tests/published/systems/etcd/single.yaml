version: 1
name: etcd-single
about: a standalone etcd member
servers:
  count: 1
  start: "etcd --data-dir {dir}/data --listen-client-urls http://{ip}:2379 --advertise-client-urls http://{ip}:2379"
  ready: {speaks: etcd}
clients: {speaks: etcd}
leader: {speaks: etcd}
workloads: [register, set, mutex, bank, long-fork, unique-ids]
claims: {register: linearizable, set: linearizable, mutex: fenced}
