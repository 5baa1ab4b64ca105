# A tag v1.2.3 publishes version 1.2.3. Started by hand, it does all but publish.
# npm trusts this file by its name and the environment `npm`: see "The first publication" in internals/contributing/releases.md.
name: Release

on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  addon:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { target: x86_64-unknown-linux-gnu, system: ubuntu-latest }
          - { target: aarch64-unknown-linux-gnu, system: ubuntu-latest }
          - { target: x86_64-unknown-linux-musl, system: ubuntu-latest }
          - { target: aarch64-unknown-linux-musl, system: ubuntu-latest }
          - { target: x86_64-apple-darwin, system: macos-26 }
          - { target: aarch64-apple-darwin, system: macos-26 }
          - { target: x86_64-pc-windows-msvc, system: windows-latest }
    runs-on: ${{ matrix.system }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - uses: ./.github/actions/rust
      - run: npm ci
      - run: rustup target add ${{ matrix.target }}
      - run: node scripts/release-addon.mjs ${{ matrix.target }}
      - uses: actions/upload-artifact@v6
        with:
          name: addon-${{ matrix.target }}
          path: npm/addons/*.node
          if-no-files-found: error

  pack:
    needs: addon
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          package-manager-cache: false
      - uses: ./.github/actions/rust
      - run: npm ci
      - uses: actions/download-artifact@v7
        with:
          pattern: addon-*
          path: npm/addons
          merge-multiple: true
      - run: npm run build:ts
      - run: node --test __test__/install/system-libraries.test.mjs
      - run: node scripts/pack.mjs --all
      - uses: actions/upload-artifact@v6
        with:
          name: packages
          path: packages
          if-no-files-found: error

  # Installs the packages where they are to run, and runs the example of the README.
  try:
    needs: pack
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: linux-x64-gnu, system: ubuntu-latest }
          - { name: linux-arm64-gnu, system: ubuntu-24.04-arm }
          - { name: linux-x64-musl, system: ubuntu-latest, container: 'node:26-alpine' }
          - { name: linux-arm64-musl, system: ubuntu-24.04-arm, container: 'node:26-alpine' }
          - { name: darwin-x64, system: macos-15-intel }
          - { name: darwin-arm64, system: macos-latest }
          - { name: win32-x64-msvc, system: windows-latest }
    runs-on: ${{ matrix.system }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - if: ${{ !matrix.container }}
        run: node --test __test__/install/tarballs.test.mjs
      - if: ${{ matrix.container }}
        run: docker run --rm -v "$PWD:/work" -w /work ${{ matrix.container }} node --test __test__/install/tarballs.test.mjs

  publish:
    # A run that is started by hand can be on a tag too.
    if: github.event_name == 'push' && github.ref_type == 'tag'
    needs: try
    runs-on: ubuntu-latest
    timeout-minutes: 330 # publish.mjs waits up to 150 minutes for the addons, and as long for the main package
    environment: npm
    permissions:
      contents: write # the release on GitHub
      id-token: write # npm's trusted publishing, which also adds the provenance
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v6
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
      - uses: actions/download-artifact@v7
        with:
          name: packages
          path: packages
      - run: node scripts/publish.mjs
      - name: Create the release on GitHub
        # It exists already if the tag came from GitHub's form for releases, or if this job is run again.
        run: |
          if gh release view "$GITHUB_REF_NAME" >/dev/null 2>&1; then exit 0; fi
          gh release create "$GITHUB_REF_NAME" packages/* --verify-tag --generate-notes --prerelease=${{ contains(github.ref_name, '-') }}
        env:
          GH_TOKEN: ${{ github.token }}
