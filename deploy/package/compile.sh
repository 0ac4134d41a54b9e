#!/usr/bin/env bash
# Compiles the release binary for this machine to target/binaries/OS_ARCH/dmq, and prints its path.
# The binary for Linux is static, so it runs on every distribution.
#
# usage: compile.sh [dist|release]     the Cargo profile; `release` compiles faster, but optimizes only the hot crates
#
# Needs rustup (https://rustup.rs) and a C compiler. On Linux: apt-get install build-essential musl-tools
set -euo pipefail
cd "$(dirname "$0")/../.."
profile=${1:-dist}

case $(uname -m) in
x86_64) cpu=x86_64 arch=amd64 ;;
aarch64 | arm64) cpu=aarch64 arch=arm64 ;;
*) echo "releases are built for x86_64 and aarch64, not for $(uname -m)" >&2 && exit 1 ;;
esac
case $(uname -s) in
Linux)
    os=linux target=$cpu-unknown-linux-musl
    command -v musl-gcc >/dev/null || { echo "musl-gcc is missing; run: apt-get install musl-tools" >&2 && exit 1; }
    export "CC_${target//-/_}=musl-gcc"
    # GCC's helper functions for atomics need glibc.
    export CFLAGS_aarch64_unknown_linux_musl=-mno-outline-atomics
    ;;
Darwin) os=darwin target=$cpu-apple-darwin ;;
*) echo "releases are built on Linux and macOS, not on $(uname -s)" >&2 && exit 1 ;;
esac

# The first call installs the version in rust-toolchain.toml.
cargo --version >&2
rustup target list --installed | grep -x "$target" >/dev/null || rustup target add "$target" >&2
# For `dmq version`.
export DMQ_COMMIT=${DMQ_COMMIT:-$(git rev-parse --short HEAD 2>/dev/null || true)}
# The names of functions stay, for backtraces.
CARGO_PROFILE_DIST_DEBUG=false CARGO_PROFILE_DIST_STRIP=debuginfo \
    CARGO_PROFILE_RELEASE_DEBUG=false CARGO_PROFILE_RELEASE_STRIP=debuginfo \
    cargo build --locked --profile "$profile" --target "$target" --package cli

directory=$PWD/target/binaries/${os}_$arch
mkdir -p "$directory"
install -m 755 "${CARGO_TARGET_DIR:-target}/$target/$profile/dmq" "$directory/dmq"
echo "$directory/dmq"
