#!/usr/bin/env bash
# Builds the packages of `dmq` for Linux, in target/package or in DIR:
#
#   dmq                        the program; static, so it runs on every distribution
#   dmq_VERSION_ARCH.deb       Debian package with systemd units
#   dmq_VERSION_ARCH.oci.tar   image for Docker, Podman and Kubernetes (OCI image layout)
#
# usage: deploy/package/build.sh [--binary FILE] [--fast] [DIR]
#
# --binary FILE   package this program instead of building one
# --fast          compress less
#
# Needs Debian or Ubuntu, but no Docker. A build also needs rustup (https://rustup.rs) and these packages:
#
#   apt-get install build-essential musl-tools
set -euo pipefail

root=$(cd "$(dirname "$0")/../.." && pwd)
binary='' output='' gzip_level=-9 deb_compression=(-Zxz)
while [ $# -gt 0 ]; do
    case $1 in
    --binary) binary=${2:?a file} && shift 2 ;;
    --fast) gzip_level=-1 deb_compression=(-Znone) && shift ;;
    -*) sed -n '2,16s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
    *) output=$1 && shift ;;
    esac
done
output=${output:-$root/target/package}
version=$(sed -n 's/^version = "\(.*\)"/\1/p' "$root/Cargo.toml" | head -n 1)
machine=$(uname -m)
case $machine in
x86_64) arch=amd64 ;;
aarch64) arch=arm64 ;;
*) echo "package.sh supports x86_64 and aarch64, not $machine" >&2 && exit 1 ;;
esac
# The same commit results in the same files.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git -C "$root" log -1 --format=%ct 2>/dev/null || date +%s)}
export SOURCE_DATE_EPOCH
umask 022
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# archive FILE DIRECTORY [OPTION...]: an uncompressed tar file with the content of a directory.
archive() {
    tar --create --file "$1" --directory "$2" --sort=name --mtime="@$SOURCE_DATE_EPOCH" --format=gnu \
        --numeric-owner --owner=0 --group=0 "${@:3}" .
}

# require PACKAGES PROGRAM...: exits if a program is missing, and names the Debian packages that contain them.
require() {
    local packages=$1 program missing=()
    shift
    for program in "$@"; do
        command -v "$program" >/dev/null || missing+=("$program")
    done
    if [ ${#missing[@]} -gt 0 ]; then
        echo "missing: ${missing[*]}; as root, run: apt-get install $packages" >&2
        exit 1
    fi
}

build() {
    local target=$machine-unknown-linux-musl toolchain
    require 'build-essential musl-tools' cc musl-gcc readelf
    command -v rustup >/dev/null || { echo "rustup is missing; install it from https://rustup.rs" >&2 && exit 1; }
    cd "$root"
    toolchain=${RUSTUP_TOOLCHAIN:-$(sed -n 's/^channel = "\(.*\)"/\1/p' rust-toolchain.toml)}
    if ! rustup target list --installed --toolchain "$toolchain" 2>/dev/null | grep -x "$target" >/dev/null; then
        rustup toolchain install "$toolchain" --profile minimal --target "$target"
    fi
    # For `dmq version`.
    DMQ_COMMIT=${DMQ_COMMIT:-$(git rev-parse --short HEAD 2>/dev/null || true)}
    export DMQ_COMMIT
    RUSTFLAGS='-C target-feature=+crt-static' cargo build --locked --profile dist --target "$target" --package cli
    binary=${CARGO_TARGET_DIR:-$root/target}/$target/dist/dmq
    if readelf --program-headers "$binary" | grep INTERP >/dev/null; then
        echo "$binary is not static" >&2 && exit 1
    fi
}

build_deb() {
    local stage=$work/deb source=$root/deploy/package
    install -D --mode=755 "$output/dmq" "$stage/usr/bin/dmq"
    install -D --mode=644 --target-directory="$stage/usr/lib/systemd/system" "$source"/*.service
    install -D --mode=644 "$source/services.json" "$stage/etc/dmq/services.json"
    install -D --mode=644 "$source/three-machines.json" "$stage/usr/share/doc/dmq/examples/three-machines.json"
    install -D --mode=644 "$root/LICENSE" "$stage/usr/share/doc/dmq/copyright"
    local size
    size=$(du --summarize --apparent-size --block-size=1024 "$stage" | cut -f1)
    install -D --mode=755 --target-directory="$stage/DEBIAN" "$source/postinst" "$source/prerm"
    echo /etc/dmq/services.json >"$stage/DEBIAN/conffiles"
    cat >"$stage/DEBIAN/control" <<CONTROL
Package: dmq
Version: $version
Architecture: $arch
Maintainer: DistributedMQ <packages@dmq.example>
Installed-Size: $size
Depends: passwd
Section: net
Priority: optional
Description: Kafka-compatible message broker with a readable control plane
 One program runs controllers and brokers, and contains all commands for users.
 The units dmq-metadata-node@ID and dmq-broker@ID run the processes that are
 configured in /etc/dmq/services.json.
CONTROL
    dpkg-deb --root-owner-group "${deb_compression[@]}" --build "$stage" "$output/dmq_${version}_$arch.deb" >/dev/null
}

# add_blob FILE: moves a file into the image. Sets `digest` and `size`.
add_blob() {
    digest=$(sha256sum "$1" | cut -d' ' -f1)
    size=$(stat --format=%s "$1")
    mv "$1" "$work/image/blobs/sha256/$digest"
}

build_image() {
    local files=$work/files image=$work/image user=10001
    mkdir -p "$image/blobs/sha256" "$files/etc" "$files/tmp" "$work/data/var/lib/dmq"
    install -D --mode=755 "$output/dmq" "$files/usr/bin/dmq"
    echo "dmq:x:$user:$user::/var/lib/dmq:/sbin/nologin" >"$files/etc/passwd"
    chmod 1777 "$files/tmp"
    archive "$work/layer.tar" "$files"
    # The data directory belongs to the user of the servers.
    tar --append --file "$work/layer.tar" --directory "$work/data" --mtime="@$SOURCE_DATE_EPOCH" --format=gnu \
        --numeric-owner --owner=$user --group=$user ./var/lib/dmq
    local diff_id layer layer_size config config_size created digest size
    diff_id=$(sha256sum "$work/layer.tar" | cut -d' ' -f1)
    gzip --no-name "$gzip_level" "$work/layer.tar"
    add_blob "$work/layer.tar.gz" && layer=$digest layer_size=$size
    created=$(date --utc --date="@$SOURCE_DATE_EPOCH" +%Y-%m-%dT%H:%M:%SZ)

    cat >"$work/config.json" <<JSON
{"created": "$created", "architecture": "$arch", "os": "linux",
 "config": {"User": "$user:$user", "Env": ["PATH=/usr/bin"], "Entrypoint": ["dmq"], "Cmd": ["--help"],
            "WorkingDir": "/var/lib/dmq", "Volumes": {"/var/lib/dmq": {}}, "StopSignal": "SIGTERM"},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$diff_id"]}}
JSON
    add_blob "$work/config.json" && config=$digest config_size=$size
    local type=application/vnd.oci.image
    cat >"$work/manifest.json" <<JSON
{"schemaVersion": 2, "mediaType": "$type.manifest.v1+json",
 "config": {"mediaType": "$type.config.v1+json", "digest": "sha256:$config", "size": $config_size},
 "layers": [{"mediaType": "$type.layer.v1.tar+gzip", "digest": "sha256:$layer", "size": $layer_size}]}
JSON
    add_blob "$work/manifest.json"
    echo '{"imageLayoutVersion": "1.0.0"}' >"$image/oci-layout"
    cat >"$image/index.json" <<JSON
{"schemaVersion": 2, "mediaType": "$type.index.v1+json",
 "manifests": [{"mediaType": "$type.manifest.v1+json", "digest": "sha256:$digest", "size": $size,
                "platform": {"architecture": "$arch", "os": "linux"},
                "annotations": {"io.containerd.image.name": "docker.io/library/dmq:latest",
                                "org.opencontainers.image.ref.name": "latest"}}]}
JSON
    # `docker load` of older versions reads this file instead of the index.
    cat >"$image/manifest.json" <<JSON
[{"Config": "blobs/sha256/$config", "RepoTags": ["dmq:latest"], "Layers": ["blobs/sha256/$layer"]}]
JSON
    archive "$output/dmq_${version}_$arch.oci.tar" "$image" --transform='s,^\./,,'
}

require 'binutils dpkg' strip dpkg-deb
mkdir -p "$output"
output=$(cd "$output" && pwd)
[ -n "$binary" ] || build
# Keeps the names of functions for backtraces.
strip --strip-debug -o "$output/dmq" "$binary"
build_deb
build_image
ls -sh "$output"
