# Runs every plan in plans/ with new seeds each night, on four runners, and merges the results. A fifth runner
# searches for new bugs.
#
# Copy this file to .github/workflows/paxosctl-nightly.yml, and fill in the values under `env`.
name: paxosctl nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Either the URL and the SHA-256 checksum of a release archive of paxosctl,
  PAXOSCTL_ARCHIVE_URL: ""
  PAXOSCTL_ARCHIVE_SHA256: ""
  # or its Git URL and the commit to build.
  PAXOSCTL_REPOSITORY: ""
  PAXOSCTL_COMMIT: ""
  # Seeds per plan, over all parts.
  RUNS: 40
  # The system to explore, such as plans/my-system.yaml, and the duration of the search.
  EXPLORE_SYSTEM: etcd
  EXPLORE_FOR: 30m

jobs:
  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - id: cache
        uses: actions/cache@v5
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
          key: paxosctl-ubuntu-24.04-${{ runner.arch }}-${{ env.PAXOSCTL_ARCHIVE_SHA256 }}-${{ env.PAXOSCTL_COMMIT }}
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
        run: paxosctl run plans --regression 20 --runs "$RUNS" --seed "$((GITHUB_RUN_NUMBER * RUNS))" --shard "$SHARD/$SHARDS" --out "parts/$SHARD"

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
          key: paxosctl-ubuntu-24.04-${{ runner.arch }}-${{ env.PAXOSCTL_ARCHIVE_SHA256 }}-${{ env.PAXOSCTL_COMMIT }}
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

  explore:
    needs: install
    runs-on: ubuntu-24.04
    # Allow for EXPLORE_FOR, ten minutes of minimization, and the build of your servers.
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7

      - uses: actions/cache/restore@v5
        with:
          path: ~/.cargo/bin/paxosctl
          key: paxosctl-ubuntu-24.04-${{ runner.arch }}-${{ env.PAXOSCTL_ARCHIVE_SHA256 }}-${{ env.PAXOSCTL_COMMIT }}
          fail-on-cache-miss: true

      - name: Allow user namespaces, TUN and FUSE
        run: |
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
          sudo chmod 666 /dev/net/tun /dev/fuse

      # Replace this step with the one that builds or installs your servers.
      - name: Install the system under test
        run: sudo apt-get update && sudo apt-get install -y etcd-server

      # Each night goes on from the ledger of the last. The first night has none, and starts afresh.
      - uses: actions/cache/restore@v5
        with:
          path: last-night
          key: paxosctl-ledger-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: paxosctl-ledger-

      - name: Search for new bugs
        run: paxosctl explore "$EXPLORE_SYSTEM" --for "$EXPLORE_FOR" --continue last-night --out exploration --report table --report markdown=exploration.md

      - name: Keep the ledger for the next night
        if: ${{ !cancelled() }}
        run: mkdir -p last-night && cp exploration/ledger.json last-night/

      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v5
        with:
          path: last-night
          key: paxosctl-ledger-${{ github.run_id }}-${{ github.run_attempt }}

      - name: Write the job summary
        if: ${{ !cancelled() }}
        run: cat exploration.md >> "$GITHUB_STEP_SUMMARY"

      - name: Archive the exploration
        if: ${{ !cancelled() }}
        run: tar --create --gzip --sparse --ignore-failed-read --file exploration.tar.gz exploration

      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v7
        with:
          name: exploration
          path: exploration.tar.gz
          overwrite: true
