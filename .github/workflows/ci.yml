# Each part is a job of its own, so that they run at the same time.
name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v5
      - id: list
        shell: bash
        run: |
          parts=$(make list-ci | jq --raw-input --null-input --compact-output '[inputs]')
          echo "parts=$parts" >>"$GITHUB_OUTPUT"

  ci:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
    uses: ./.github/workflows/in-debian.yml
    with:
      name: ci-${{ matrix.part }}
      command: .ci/run ci PART=${{ matrix.part }}
      minutes: 60
