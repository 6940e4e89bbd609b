# Runs every plan in plans/ on each push and pull request.
#
# Copy this file to .github/workflows/paxosctl.yml, and fill in the values under `env`.
name: paxosctl

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

# These values are literal, because pull requests from forks receive no repository variables.
env:
  # Either the URL and the SHA-256 checksum of a release archive of paxosctl,
  PAXOSCTL_ARCHIVE_URL: ""
  PAXOSCTL_ARCHIVE_SHA256: ""
  # or its Git URL and the commit to build.
  PAXOSCTL_REPOSITORY: ""
  PAXOSCTL_COMMIT: ""

jobs:
  plans:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7

      - name: Restore paxosctl from the cache
        id: cache
        uses: actions/cache/restore@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: paxosctl-ubuntu-24.04-${{ runner.arch }}-${{ env.PAXOSCTL_ARCHIVE_SHA256 }}-${{ env.PAXOSCTL_COMMIT }}

      - name: Install paxosctl
        if: steps.cache.outputs.cache-hit != 'true'
        run: |
          if [ -n "$PAXOSCTL_ARCHIVE_URL" ]; then
            curl --fail --silent --show-error --location --retry 3 --output paxosctl.tar.gz "$PAXOSCTL_ARCHIVE_URL"
            echo "${PAXOSCTL_ARCHIVE_SHA256:?}  paxosctl.tar.gz" | sha256sum --check
            mkdir -p ~/.cargo
            tar -xf paxosctl.tar.gz -C ~/.cargo --strip-components 1 --wildcards '*/bin/paxosctl'
            rm paxosctl.tar.gz
          else
            cargo install --locked --root ~/.cargo --git "${PAXOSCTL_REPOSITORY:?}" --rev "${PAXOSCTL_COMMIT:?}"
          fi

      # Saved before the plans run, so that a violation does not cost the next job a rebuild.
      - name: Save paxosctl to the cache
        if: steps.cache.outputs.cache-hit != 'true'
        uses: actions/cache/save@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: ${{ steps.cache.outputs.cache-primary-key }}

      - name: Allow user namespaces, TUN and FUSE
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          sudo chmod 666 /dev/net/tun /dev/fuse

      # Replace this step with the one that builds or installs your servers.
      - name: Install the system under test
        run: sudo apt-get update && sudo apt-get install -y etcd-server

      # Each kept finding runs up to 20 times. paxosctl writes the job summary and the annotations itself.
      - name: Run the plans
        run: paxosctl run plans --regression 20 --out runs --report table --report junit=reports/junit.xml --report html=reports/index.html

      # upload-artifact refuses file names with a colon, which servers may create.
      - name: Archive the runs
        if: ${{ !cancelled() }}
        run: tar --create --gzip --sparse --ignore-failed-read --file runs.tar.gz runs

      - name: Upload the reports and the runs
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: paxosctl
          path: |
            reports
            runs.tar.gz
