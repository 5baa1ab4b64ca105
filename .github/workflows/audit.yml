# Checks the dependencies for known vulnerabilities. It is separate from CI, so that a new advisory does not fail
# changes that have nothing to do with it.
name: Audit

on:
  push:
    branches: [main]
    paths: [package-lock.json, Cargo.lock, .github/workflows/audit.yml]
  pull_request:
    paths: [package-lock.json, Cargo.lock, .github/workflows/audit.yml]
  schedule:
    - cron: '43 4 * * 1'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  npm:
    runs-on: ubuntu-latest
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      # The audit reads the lock file, so nothing has to be installed.
      # It includes the development dependencies, among which are the optional peers and what the console bundles.
      - run: npm audit

  cargo:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/rust
      - run: cargo install cargo-audit --locked
      - run: cargo audit
