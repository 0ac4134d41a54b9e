# Runs .ci/run. See docs/develop/contributing.md.
name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  verify:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
        with:
          # A test checks the subjects of all commits, which GitHub's merge commit would fail.
          ref: ${{ github.event.pull_request.head.sha }}
          fetch-depth: 0
          persist-credentials: false

      - name: Free disk space for the build and the clusters
        run: sudo rm -rf /usr/local/lib/android /usr/local/.ghcup /usr/share/dotnet /opt/hostedtoolcache

      # The tests install Debian packages, and need root for loop devices and namespaces. They take
      # other tools from conda-forge, with the runner's conda.
      - name: Run .ci/run
        run: |
          rust=$(sed -n 's/^channel = "\(.*\)"/\1/p' rust-toolchain.toml)
          docker run --rm --init --privileged --shm-size 1g --sysctl net.ipv6.conf.all.disable_ipv6=0 \
              --volume /dev:/dev --volume /tmp --volume "$PWD:/src" --workdir /src \
              --volume "$CONDA:$CONDA" --env CONDA "rust:$rust-bookworm" bash -ec '
                  git config --global safe.directory /src
                  ln -s "$CONDA/bin/conda" /usr/local/bin/conda
                  .ci/run'
