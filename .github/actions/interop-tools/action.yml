name: Interop tools
description: Installs what Apache's servers and SDKs need. Rust comes with GitHub's Ubuntu runners.

runs:
  using: composite
  steps:
    - uses: actions/setup-java@v5
      with:
        distribution: temurin
        java-version: 25
        cache: maven
    - name: Install Maven 3.10 with the runner's own
      shell: bash
      working-directory: ${{ runner.temp }}
      env:
        VERSION: 3.10.3
      run: |
        mvn -q -B dependency:unpack "-Dartifact=org.apache.maven:apache-maven:$VERSION:tar.gz:bin" "-DoutputDirectory=$PWD"
        echo "$PWD/apache-maven-$VERSION/bin" >>"$GITHUB_PATH"
    - uses: actions/setup-python@v6
      with:
        python-version: '3.15'
    - uses: actions/setup-go@v6
      with:
        go-version-file: __test__/interop/sdks/go-sdk/go.mod
        cache-dependency-path: __test__/interop/sdks/go-sdk/go.sum
