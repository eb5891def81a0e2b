# CI uses fixed seeds, so that a commit always gets the same result. This explores new ones, and runs what
# takes too long for CI.
name: Nightly

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: First seed (random if empty)

permissions:
  contents: read

jobs:
  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        target: [simulator, storm, graphs, properties, packraft, http]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm install --global deno@2.9.11
      - run: .ci/explore ${{ matrix.target }} "$SEED"
        env:
          SEED: ${{ inputs.seed }}

  spec:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: sudo apt-get update && sudo apt-get install -y spin
      - run: npx --yes deno@2.9.11 task spec

  stress:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      matrix:
        name: [sim-mutants, one-shot, readme, upgrade]
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
          fetch-depth: 0 # The upgrade run builds the earlier releases.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm install --global deno@2.9.11
      - run: sudo apt-get update && sudo apt-get install -y strace
      # Root lets strace attach to the nodes.
      - run: sudo env "PATH=$PATH" deno task stress ${{ matrix.name }}

  # An early warning that a release has changed something in docs/internals/maintaining.md.
  newest-deno:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm install --global deno@latest
      - run: deno task build
      - run: deno task test
      - run: deno task test:all tests/platform
