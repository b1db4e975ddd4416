name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: debian:13
      # Tests create namespaces and mount file systems. The init process reaps the nodes that they stop.
      options: --privileged --init
    steps:
      - name: Install git, and the library that Node.js needs
        run: |
          apt-get update
          apt-get install -y --no-install-recommends git ca-certificates libatomic1
          git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrade tests build the last release
          persist-credentials: false
      # actions/setup-python has builds only for Ubuntu. uv installs the version in .python-version.
      - uses: astral-sh/setup-uv@v7
      - run: uv python install
        env:
          UV_PYTHON_INSTALL_DIR: /opt/python
          UV_PYTHON_BIN_DIR: /usr/local/bin
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          cache: false # the tests keep their modules in build/tools
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: "25"
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: "3.10.3"
      - uses: actions/setup-node@v6
        with:
          node-version: "26"
      - run: .ci/run
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: build/test-logs
