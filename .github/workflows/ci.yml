# Tests every push and pull request, and publishes tags such as v1.2.3 to JSR.
# Tags and a weekly run get the full form of .ci/run. See "Making a release" in CONTRIBUTING.md.
name: CI

on:
  push:
  pull_request:
  schedule:
    - cron: "17 3 * * 1"

permissions:
  contents: read

env:
  DENO_VERSION: 2.9.6
  BUN_VERSION: 1.5.0
  NODE_VERSION: 26.15.1
  PULSING_TEST_JSR: 1 # runs examples/std, which downloads its packages from JSR
  IS_FULL: ${{ github.event_name == 'schedule' || startsWith(github.ref, 'refs/tags/v') }}

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest]
        group: [source, faults, usage, quick, slow] # those of .ci/run
        include:
          - { os: macos-latest, group: tests }
          - { os: windows-latest, group: tests }
    runs-on: ${{ matrix.os }}
    # The suite is known to pass on Linux only, so the other two do not block a release.
    continue-on-error: ${{ matrix.os != 'ubuntu-latest' }}
    timeout-minutes: 180
    steps:
      - name: Keep line endings
        run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests/compatibility/released reads the last release from the history
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: ${{ env.DENO_VERSION }}
      - uses: oven-sh/setup-bun@v2
        with:
          bun-version: ${{ env.BUN_VERSION }}
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ env.NODE_VERSION }}
      - uses: actions/setup-python@v6
        with:
          python-version: | # one too old, the newest, and the oldest, which Ray needs
            3.13
            3.15
            3.14
      - name: Run the tests
        if: runner.os != 'Linux'
        run: deno task test --all
      - name: Run the short form
        if: runner.os == 'Linux' && env.IS_FULL != 'true'
        run: |
          sudo .ci/install_programs
          .ci/run ${{ matrix.group }}
      - uses: mamba-org/setup-micromamba@v2 # installs llama.cpp for `check models`
        if: runner.os == 'Linux' && env.IS_FULL == 'true'
      - uses: actions/setup-go@v6 # builds a current server for `check nats`
        if: matrix.group == 'faults' && env.IS_FULL == 'true'
        with:
          go-version: "1.27"
          cache: false
      - name: Run the full form
        if: runner.os == 'Linux' && env.IS_FULL == 'true'
        run: |
          release=https://github.com/denoland/deno/releases/download/v$DENO_VERSION
          curl -fsSL -o "$RUNNER_TEMP/denort.zip" "$release/denort-x86_64-unknown-linux-gnu.zip"
          unzip -d "$RUNNER_TEMP" "$RUNNER_TEMP/denort.zip"
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 # for Ray's namespace
          # Network namespaces and full disks need root.
          sudo env "PATH=$PATH" "DENORT_BIN=$RUNNER_TEMP/denort" PULSING_TEST_JSR=1 \
            .ci/run --full ${{ matrix.group }}

  # Sockets take their shortcut only on tested versions. This job forces it on, to show whether a
  # new version can join them. A release does not wait for it.
  newest:
    runs-on: ubuntu-latest
    continue-on-error: true
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: latest
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ env.NODE_VERSION }}
      - run: sudo .ci/install_programs
      - run: deno task test deno bun@latest node@latest --as-tested

  publish:
    if: startsWith(github.ref, 'refs/tags/v')
    needs: test
    runs-on: ubuntu-latest
    timeout-minutes: 15
    permissions:
      contents: read
      id-token: write # authenticates to JSR, and signs the provenance statement
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: denoland/setup-deno@v2
        with:
          deno-version: ${{ env.DENO_VERSION }}
      - name: Check that the tag names the version in deno.json
        run: test "$GITHUB_REF_NAME" = "v$(jq -r .version deno.json)"
      - run: deno task publish:jsr
