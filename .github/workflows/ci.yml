name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # The upgrade test builds the last release.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      # The script installs its validators with micromamba.
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      # Root lets the script install optional tools and the tests create network namespaces. sudo drops the
      # environment, so the variables are set after it.
      - run: sudo env "PATH=$PATH" REQUIRE_VALIDATORS=1 .ci/run

  # People develop on these, while servers run on Linux.
  development:
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 30
    strategy:
      fail-fast: false
      matrix:
        runner: [macos-15, windows-2025]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npx --yes deno@2.9.11 task build
      - run: npx --yes deno@2.9.11 task demo
      - run: npx --yes deno@2.9.11 test
      - run: npx --yes deno@2.9.11 test --allow-all --doc src/testing/test_cluster.ts
      - run: npx --yes deno@2.9.11 task test
        if: runner.os != 'Windows'
