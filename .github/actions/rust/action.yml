name: Rust
description: Installs the version of Rust that all workflows use. The runners' own changes every six weeks, and clippy's lints with it.

runs:
  using: composite
  steps:
    - shell: bash
      env:
        RUST_VERSION: 1.100.1
      run: |
        rustup toolchain install "$RUST_VERSION" --profile minimal --component clippy,rustfmt --no-self-update
        rustup default "$RUST_VERSION"
