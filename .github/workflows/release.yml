# Publishes the version that a tag such as v1.2.3 names. All logic is in `scripts/release`.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  libraries:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
      - run: scripts/release check "$GITHUB_REF_NAME"
      - uses: actions/setup-node@v7
        with:
          node-version: 20
      - run: scripts/release libraries dist
      - uses: actions/upload-artifact@v7
        with:
          name: libraries
          path: dist

  server:
    # The job `libraries` checks the tag, so a wrong one starts no long build.
    needs: libraries
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - run: rustup toolchain install
      - run: scripts/release server dist
      - uses: actions/upload-artifact@v7
        with:
          name: server-${{ matrix.runner }}
          path: dist

  publish:
    needs: [libraries, server]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with:
          path: dist
          merge-multiple: true
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
      - run: scripts/release publish dist "$GITHUB_REPOSITORY"
