name: Interop tools
description: Installs what Apache's servers and SDKs need. Maven and Rust come with GitHub's Ubuntu runners.

runs:
  using: composite
  steps:
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 17
        cache: maven
    - uses: actions/setup-python@v6
      with:
        python-version: '3.11'
    - uses: actions/setup-go@v6
      with:
        go-version-file: __test__/interop/sdks/go-sdk/go.mod
        cache-dependency-path: __test__/interop/sdks/go-sdk/go.sum
