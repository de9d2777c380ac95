# Each job only installs tools and calls cargo, so that every failure can be reproduced locally.
name: CI

on:
  push:
    branches: [main]
    tags: ["v*"]
  pull_request:
  schedule:
    # New advisories appear without a commit.
    - cron: "17 4 * * 1"

permissions:
  contents: read

env:
  RUSTUP_TOOLCHAIN: "1.100"

jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade test builds the previous release.
          fetch-depth: 0
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile default
      - name: Install linters and servers
        run: |
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends etcd-client etcd-server haproxy libfaketime pgbouncer postgresql prometheus redis-server
          pipx install mypy==2.5.0 ruff==0.17.9
      - run: cargo install --locked cargo-nextest@0.9.155
      - run: cargo xtask lint
      - run: cargo test
      # The tests don't run as root here and lack some servers, so this lists skipped tests. `.ci/run` allows none.
      - run: cargo xtask extended

  packages:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: cargo install --locked cargo-deny
      - run: cargo xtask release-check --only deny
      - run: cargo xtask release-check --only outside

  platforms:
    strategy:
      fail-fast: false
      matrix:
        # Linux covers Windows through mingw-w64 and wine, and macOS covers itself.
        os: [ubuntu-latest, macos-latest]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile default
      - if: runner.os == 'Linux'
        run: |
          rustup target add x86_64-pc-windows-gnu
          sudo apt-get update
          sudo apt-get install -y --no-install-recommends gcc-mingw-w64-x86-64-win32 wine wine64
      - if: runner.os == 'Linux'
        run: cargo xtask release-check --only platforms --allow-skip 'lints for aarch64-apple-darwin'
      - if: runner.os == 'macOS'
        run: >
          cargo xtask release-check --only platforms
          --allow-skip 'lints for x86_64-pc-windows-gnu' --allow-skip 'the demo under wine'

  demo:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v4
      - run: rustup toolchain install ${{ env.RUSTUP_TOOLCHAIN }} --profile minimal
      - run: cargo xtask demo

  dist:
    if: github.ref_type == 'tag'
    needs: [test, packages]
    runs-on: ubuntu-latest
    # The programs can need as new a glibc as they were built with.
    container: rust:1.100-bookworm
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: rustup toolchain install "$RUSTUP_TOOLCHAIN" --profile minimal
      - run: apt-get update && apt-get install -y --no-install-recommends gh python3-venv
      - name: Check that the tag names this version
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: cargo install --locked cargo-about --features cli
      - run: cargo xtask dist
      - run: gh release create "$GITHUB_REF_NAME" --draft --notes "See CHANGELOG.md." target/artifacts/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
