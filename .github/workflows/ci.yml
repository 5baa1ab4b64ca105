name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 3 * * 1'
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: ./.github/actions/interop-tools
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: .ci/run
      - run: npm run lint:workflows

  full:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      # The tests of backups install their S3 server with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: .ci/full

  # `.ci/run` has only the core of these tests.
  interop:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: ./.github/actions/interop-tools
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: npm ci
      - run: npm run test:interop

  other-systems:
    strategy:
      fail-fast: false
      matrix:
        system: [macos-latest, windows-latest]
    runs-on: ${{ matrix.system }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: ./.github/actions/rust
      - uses: Swatinem/rust-cache@v2
      - run: npm ci
      - run: npm run test:ts
        env:
          REQUIRE_BROWSER: '1'

  targets:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/rust
      - run: jq -r '.napi.targets[]' package.json | xargs rustup target add
      - uses: Swatinem/rust-cache@v2
      - run: npm run lint:targets

  long:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-latest
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the previous release and the tags
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          cache: npm
      - uses: ./.github/actions/interop-tools
      # long/chart installs Helm and Kubernetes with it.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: ./.github/actions/rust
      # long/upgrade and long/operator-year skip without PREVIOUS_RELEASE.
      - name: Build the previous release
        env:
          RELEASE_BEFORE_TAGS: b956ac433a1ae1080098f29a22b2a938cb3808a6
        run: |
          # The newest tag before this commit, so that a release is not upgraded to itself.
          release=$(git describe --tags --match 'v*' --abbrev=0 HEAD^ 2>/dev/null || echo "$RELEASE_BEFORE_TAGS")
          echo "The previous release is $release"
          git worktree add --detach "$RUNNER_TEMP/previous-release" "$release"
          cd "$RUNNER_TEMP/previous-release"
          npm ci
          npm run build
          # Its addon and dist/ are complete, and the tests need the disk space.
          cargo clean
          echo "PREVIOUS_RELEASE=$PWD" >>"$GITHUB_ENV"
      - uses: Swatinem/rust-cache@v2
      - run: npm ci
      - run: npm run test:long

  container:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - run: scripts/try-container.sh
