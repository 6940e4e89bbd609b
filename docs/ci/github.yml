# Runs every plan in plans/ on each push and pull request.
#
# Copy this file to .github/workflows/paxosctl.yml, and set two repository variables:
#   PAXOSCTL_REPOSITORY  the Git URL of paxosctl
#   PAXOSCTL_COMMIT      the commit to install
name: paxosctl

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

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
          key: paxosctl-ubuntu-24.04-${{ runner.arch }}-${{ vars.PAXOSCTL_COMMIT }}

      - name: Build paxosctl
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          PAXOSCTL_REPOSITORY: ${{ vars.PAXOSCTL_REPOSITORY }}
          PAXOSCTL_COMMIT: ${{ vars.PAXOSCTL_COMMIT }}
        run: cargo install --locked --git "${PAXOSCTL_REPOSITORY:?}" --rev "${PAXOSCTL_COMMIT:?}"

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

      # paxosctl writes the job summary and the annotations itself.
      - name: Run the plans
        run: paxosctl run plans/*.yaml --out runs --report table --report junit=reports/junit.xml --report html=reports/index.html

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
