# Runs every plan in plans/ with new seeds each night, on four runners, and merges the results.
#
# Copy this file to .github/workflows/paxosctl-nightly.yml, and set two repository variables:
#   PAXOSCTL_REPOSITORY  the Git URL of paxosctl
#   PAXOSCTL_COMMIT      the commit to install
name: paxosctl nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Seeds per plan, over all parts.
  RUNS: 40
  CACHE_KEY: paxosctl-ubuntu-24.04-X64-${{ vars.PAXOSCTL_COMMIT }}

jobs:
  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - id: cache
        uses: actions/cache@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: ${{ env.CACHE_KEY }}

      - name: Build paxosctl
        if: steps.cache.outputs.cache-hit != 'true'
        env:
          PAXOSCTL_REPOSITORY: ${{ vars.PAXOSCTL_REPOSITORY }}
          PAXOSCTL_COMMIT: ${{ vars.PAXOSCTL_COMMIT }}
        run: cargo install --locked --git "${PAXOSCTL_REPOSITORY:?}" --rev "${PAXOSCTL_COMMIT:?}"

  shard:
    needs: install
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    env:
      SHARD: ${{ matrix.shard }}
      SHARDS: 4
    steps:
      - uses: actions/checkout@v7

      - uses: actions/cache/restore@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: ${{ env.CACHE_KEY }}
          fail-on-cache-miss: true

      - name: Allow user namespaces, TUN and FUSE
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          sudo chmod 666 /dev/net/tun /dev/fuse

      # Replace this step with the one that builds or installs your servers.
      - name: Install the system under test
        run: sudo apt-get update && sudo apt-get install -y etcd-server

      # All parts need the same first seed. The run number gives each night its own seeds.
      - name: Run this part
        run: paxosctl run plans/*.yaml --runs "$RUNS" --seed "$((GITHUB_RUN_NUMBER * RUNS))" --shard "$SHARD/$SHARDS" --out "parts/$SHARD"

      # upload-artifact refuses file names with a colon, which servers may create.
      - name: Archive the runs
        if: ${{ !cancelled() }}
        run: tar --create --gzip --sparse --ignore-failed-read --file "shard-$SHARD.tar.gz" "parts/$SHARD"

      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: shard-${{ matrix.shard }}
          path: shard-*.tar.gz
          overwrite: true

  verdict:
    needs: shard
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/cache/restore@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: ${{ env.CACHE_KEY }}
          fail-on-cache-miss: true

      - uses: actions/download-artifact@v8
        with:
          pattern: shard-*
          merge-multiple: true

      - name: Unpack the parts
        run: cat shard-*.tar.gz | tar --extract --gzip --ignore-zeros

      - name: Merge the parts
        run: paxosctl report merge parts --report junit=reports/junit.xml --report markdown=reports/summary.md --report html=reports/index.html

      - name: Write the job summary
        if: ${{ !cancelled() }}
        run: cat reports/summary.md >> "$GITHUB_STEP_SUMMARY"

      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: reports
          # The HTML report links to the saved runs in parts/, which the archives contain.
          path: |
            reports
            shard-*.tar.gz
          overwrite: true
