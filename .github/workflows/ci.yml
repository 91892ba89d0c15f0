name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    name: ${{ matrix.command }}
    runs-on: ubuntu-24.04
    container:
      image: rust:1.95-bookworm
      # The tests kill processes, and somebody has to reap them. PostgreSQL and Chromium need shared memory.
      options: --init --shm-size=1g
    timeout-minutes: ${{ matrix.minutes }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - { command: .ci/run, minutes: 60 }
          - { command: make test-all, minutes: 150 }
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the last release is built from git
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: rustup component add clippy rustfmt
      - run: .ci/install
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: ${{ matrix.command }}

  audit:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v2
        with:
          environment-name: audit
          create-args: actionlint cargo-deny
      - run: micromamba run -n audit actionlint
      - run: micromamba run -n audit cargo-deny --workspace --all-features check advisories sources
