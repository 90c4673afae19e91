name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  ci:
    uses: ./.github/workflows/in-debian.yml
    with:
      name: ci
      command: .ci/run
      minutes: 90
