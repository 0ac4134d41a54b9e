#!/usr/bin/env bash
# Compiles the release binary to target/binaries/OS_ARCH/dmq, and prints its path.
# The binary for Linux is static, so it runs on every distribution.
#
# usage: compile.sh [dist|release [amd64|arm64]]
#
# The profile `release` compiles faster, but optimizes only the hot crates. The default architecture is this machine's.
#
# Needs rustup (https://rustup.rs) and a C compiler. On Linux: apt-get install build-essential musl-tools
# For arm64 on amd64, after `dpkg --add-architecture arm64`: apt-get install gcc-aarch64-linux-gnu musl-dev:arm64
set -euo pipefail
cd "$(dirname "$0")/../.."
profile=${1:-dist}

machine=${2:-$(uname -m)}
case $machine in
x86_64 | amd64) cpu=x86_64 arch=amd64 ;;
aarch64 | arm64) cpu=aarch64 arch=arm64 ;;
*) echo "releases are built for amd64 and arm64, not for $machine" >&2 && exit 1 ;;
esac
case $(uname -s) in
Linux)
    os=linux target=$cpu-unknown-linux-musl
    compiler=musl-gcc
    if [ "$cpu" != "$(uname -m)" ]; then
        compiler=$cpu-linux-musl-gcc
        # Rust brings its own musl, so the linker of the glibc toolchain fits.
        export "CARGO_TARGET_${cpu^^}_UNKNOWN_LINUX_MUSL_LINKER=$cpu-linux-gnu-gcc"
    fi
    command -v "$compiler" >/dev/null || { echo "$compiler is missing; see the top of $0" >&2 && exit 1; }
    export "CC_${target//-/_}=$compiler"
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
