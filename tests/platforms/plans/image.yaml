# Linux 6.1 copies the image, and 6.12 mounts an overlay.
version: 1
system:
  name: image
  servers:
    count: 1
    image: ./image.tar
    volumes: [/data]
    start: "/bin/busybox sh -ec '/bin/busybox stat -c %Y /bin/id_server; echo >>/starts; exec /bin/id_server'"
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [unique-ids]
traffic:
  - {at: 500ms, for: 500ms, load: {clients: 1, rate: 20/s}}
faults:
  - {at: 0s, power_off: s1, restart_after: 100ms}
