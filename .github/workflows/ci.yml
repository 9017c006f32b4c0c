# Tests every push and pull request, and publishes tags such as v1.2.3 to JSR.
# See "Making a release" in CONTRIBUTING.md.
name: CI

on: [push, pull_request]

permissions:
  contents: read

env:
  DENO_VERSION: 2.9.6
  BUN_VERSION: 1.4.5
  NODE_VERSION: 24.21.0

defaults:
  run:
    shell: bash

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    # The suite is known to pass on Linux only, so the other two do not block a release.
    continue-on-error: ${{ matrix.os != 'ubuntu-latest' }}
    timeout-minutes: 90
    steps:
      - name: Keep line endings
        run: git config --global core.autocrlf false
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # tests/compatibility/released reads the release from the history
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
          python-version: | # the newest, the oldest, and the default for Ray and torch
            3.14
            3.10
            3.12
      - name: Run all required checks
        if: runner.os == 'Linux'
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends nats-server
          sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0 # for Ray's namespace
          .ci/run
      - name: Run the tests
        if: runner.os != 'Linux'
        run: deno task test
      - name: Run the long checks of a release
        if: runner.os == 'Linux' && startsWith(github.ref, 'refs/tags/v')
        run: |
          deno task test --long
          deno task check install
          deno task test node
          deno task check browser
          deno task check released
          deno task check matrix
          deno task check python-actors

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
      - run: deno install --frozen
      - run: deno publish
