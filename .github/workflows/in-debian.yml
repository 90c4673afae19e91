# Runs a command in a clone with its whole history, as root on Debian 12. The other workflows call this one.
name: In Debian

on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true
      name:
        description: Names the cache, and the logs of a failure.
        type: string
        required: true
      minutes:
        type: number
        required: true
      runner:
        type: string
        default: ubuntu-24.04
      packages-after:
        description: The job whose packages the command finds in target/earlier. Its own packages are then kept, too.
        type: string
        default: ""

jobs:
  run:
    runs-on: ${{ inputs.runner }}
    timeout-minutes: ${{ inputs.minutes }}
    container:
      image: debian:12
      # Tests create network namespaces, and wait until the children of killed processes are gone.
      options: --privileged --init
    env:
      XDG_CACHE_HOME: /cache
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends bzip2 ca-certificates curl git make procps zstd
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the tests of the last release use its commit
          persist-credentials: false
      - run: git config --system --add safe.directory '*'
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - id: libraries
        uses: actions/cache/restore@v4
        with:
          path: |
            /cache/holdfast/jemalloc
            /cache/holdfast/released
            /cache/holdfast/rocksdb
          key: ${{ inputs.name }}-libraries-${{ hashFiles('Cargo.lock', 'tests/released/list') }}
          restore-keys: ${{ inputs.name }}-libraries-
      # With which files a part of CI has passed.
      - uses: actions/cache@v4
        with:
          path: /cache/holdfast/ci-passed
          key: ${{ inputs.name }}-passed-${{ github.sha }}
          restore-keys: ${{ inputs.name }}-passed-
      - if: inputs.packages-after != ''
        uses: actions/download-artifact@v5
        with:
          name: packages-${{ inputs.packages-after }}
          path: target/earlier
      # rustup refuses a home folder that is not that of the user.
      - run: HOME=/root ${{ inputs.command }}
      # Also after a failure, so that the next try need not compile them again.
      - if: always() && steps.libraries.outputs.cache-hit != 'true'
        uses: actions/cache/save@v4
        with:
          path: |
            /cache/holdfast/jemalloc
            /cache/holdfast/released
            /cache/holdfast/rocksdb
          key: ${{ steps.libraries.outputs.cache-primary-key }}
      - if: inputs.packages-after != ''
        uses: actions/upload-artifact@v4
        with:
          name: packages-${{ inputs.name }}
          path: target/package/holdfast*.*
          if-no-files-found: error
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: ${{ inputs.name }}
          path: |
            store
            /cache/holdfast/ci-sources/store
