# A restored base backup has every earlier row.
# All servers lose their disks. The rows that were written since the start of the backup may be lost, and no others.
version: 1
name: postgres-restore
system: postgres
workload: set
cluster: {servers: 2}
traffic:
  - {at: 0s, for: 45s, load: {clients: 4, rate: 100/s}}   # outlasts a slow backup and recovery
faults:
  - {at: 2s, do: {backup: leader}, name: nightly}
  - {at: 6s, wipe: servers}
  - {at: 6s, do: {restore: servers}, restores: nightly}   # steps of the same time run in order
  - {at: 6s, restart: servers}
