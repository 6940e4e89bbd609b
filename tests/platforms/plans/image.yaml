# Linux 6.1 copies the image, and 6.12 mounts an overlay.
version: 1
system:
  name: image
  servers:
    count: 1
    image: ./image.tar
    volumes: [/data]
    start: >
      /bin/busybox sh -ec '/bin/busybox stat -c "%X %Y %Z %s %b %h" /bin /bin/id_server; echo >>/data/starts; /bin/busybox sync; exec /bin/id_server $(/bin/busybox wc -l </data/starts)000'
    ready: {tcp: 7000}
  clients: {speaks: lines}
  workloads: [unique-ids]
traffic:
  - {at: 0s, for: 1s, load: {clients: 1, rate: 20/s}}
faults:
  - {at: 500ms, power_off: s1, restart_after: 100ms}
