# Builds the packages of a tag on each platform, and attaches them to a release on GitHub. It uploads to no registry.
# The jobs follow each other, because each adds its programs to the one npm package.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  macos:
    runs-on: macos-15
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: The tag has the version of the sources
        run: grep --line-regexp --fixed-strings "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - run: brew install bash make
      - run: gmake test wheel npm PGO=yes
      - uses: actions/upload-artifact@v4
        with:
          name: packages-macos
          path: target/package/holdfast*.*
          if-no-files-found: error

  linux-arm:
    needs: macos
    uses: ./.github/workflows/in-debian.yml
    with:
      name: linux-arm
      runner: ubuntu-24.04-arm
      packages-after: macos
      # The programs then also start on machines with larger pages.
      command: JEMALLOC_SYS_WITH_LG_PAGE=16 make test package npm PGO=yes ALSO="$(echo target/earlier/*.tgz)"
      minutes: 360

  linux-x86-64:
    needs: linux-arm
    uses: ./.github/workflows/in-debian.yml
    with:
      name: linux-x86-64
      packages-after: linux-arm
      command: make test package npm PGO=yes ALSO="$(echo target/earlier/*.tgz)"
      minutes: 360

  attach:
    needs: linux-x86-64
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          pattern: packages-*
      - name: Create a draft, which a person then publishes
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          mkdir release
          mv packages-*/*.whl packages-*/*.deb packages-linux-x86-64/*.tgz release
          cd release
          sha256sum holdfast* >SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag \
            --title "Holdfast ${GITHUB_REF_NAME#v}" --notes "CHANGELOG.md lists the changes." ./*
