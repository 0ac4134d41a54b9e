# Publishes the release of a tag. A manual run builds and tests everything, but publishes nothing.
# See docs/develop/releasing.md.
name: Release

on:
  push:
    tags: ["v*"]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: release-${{ github.ref }}

defaults:
  run:
    shell: bash

jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with Cargo.toml
        if: github.event_name == 'push'
        run: deploy/package/version.sh "$GITHUB_REF_NAME"
      - name: Find the version in the changelog
        run: deploy/package/notes.sh

  ci:
    needs: version
    uses: ./.github/workflows/ci.yml

  binary:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        include:
          - { platform: linux_amd64, runner: ubuntu-24.04 }
          - { platform: linux_arm64, runner: ubuntu-24.04-arm }
          - { platform: darwin_amd64, runner: macos-15-intel }
          - { platform: darwin_arm64, runner: macos-15 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Install musl
        if: runner.os == 'Linux'
        run: sudo apt-get update && sudo apt-get install --yes musl-tools
      - name: Compile
        run: deploy/package/compile.sh
      - name: Kill a leader under load
        run: target/binaries/${{ matrix.platform }}/dmq drill run kill-partition-leader --ephemeral
      - uses: actions/upload-artifact@v4
        with:
          name: ${{ matrix.platform }}
          path: target/binaries/${{ matrix.platform }}/dmq
          if-no-files-found: error
          retention-days: 7

  release:
    needs: [ci, binary]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write # the release and its files
      packages: write # the image and the chart
      id-token: write # the certificate for the signatures
    steps:
      - uses: actions/checkout@v5
        with:
          # GoReleaser reads the tags.
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          path: target/binaries

      - name: Install the tools
        run: |
          "$CONDA/bin/conda" create --yes --quiet --prefix "$RUNNER_TEMP/tools" --override-channels \
              --channel conda-forge goreleaser=2.11.2 cosign=3.0.4 kubernetes-helm=4.2.0
          echo "$RUNNER_TEMP/tools/bin" >>"$GITHUB_PATH"

      - name: Choose the names
        run: |
          # Registries accept only lowercase names.
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          version=$(deploy/package/version.sh)
          printf '%s\n' "DMQ_IMAGE=$image" "DMQ_VERSION=$version" >>"$GITHUB_ENV"

      - name: Build and test the packages
        run: |
          goreleaser release --config .config/goreleaser.yml --snapshot --skip sign
          sudo deploy/package/test.sh "target/goreleaser/dmq_${DMQ_VERSION}_amd64.deb"
          docker run --rm "$DMQ_IMAGE:$DMQ_VERSION-amd64" version

      - name: Publish
        if: github.event_name == 'push'
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: |
          # Helm and cosign use this login too.
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GITHUB_TOKEN"
          export GORELEASER_CURRENT_TAG=$GITHUB_REF_NAME
          deploy/package/notes.sh >"$RUNNER_TEMP/notes.md"
          goreleaser release --config .config/goreleaser.yml --clean --release-notes "$RUNNER_TEMP/notes.md"
          helm push "target/chart/dmq-$DMQ_VERSION.tgz" "oci://$DMQ_IMAGE/charts" 2>&1 | tee "$RUNNER_TEMP/push"
          cosign sign --yes "$DMQ_IMAGE/charts/dmq@$(sed -n 's/^Digest: //p' "$RUNNER_TEMP/push")"
          gh release edit "$GITHUB_REF_NAME" --draft=false
