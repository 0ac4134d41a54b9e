#!/bin/sh
# Writes the files of the image to a directory. The Dockerfile runs it in the base image.
set -eu
source=$(dirname "$0") root=$1

refuse() {
    echo "dmq cannot start in the image; it must be a static program for linux/$TARGETARCH (musl)" >&2
    exit 1
}

mkdir -p "$root/usr/bin"
cp "$source/dmq" "$root/usr/bin/dmq"
cp "$source/entrypoint.sh" "$root/usr/bin/entrypoint"
chmod 755 "$root"/usr/bin/*
if [ "$TARGETARCH" = "$BUILDARCH" ]; then
    "$root/usr/bin/dmq" --version || refuse
else
    # The ELF header has the architecture. A dynamic program names its loader in its first page.
    case $TARGETARCH/$(od -A n -t x1 -j 18 -N 1 "$source/dmq" | tr -d ' ') in
    amd64/3e | arm64/b7) if head -c 4096 "$source/dmq" | grep -q /ld-; then refuse; fi ;;
    *) refuse ;;
    esac
fi

# script PATH COMMAND
script() {
    mkdir -p "$(dirname "$root$1")"
    printf '#!/bin/sh\n%s\n' "$2" >"$root$1"
    chmod 755 "$root$1"
}

# The start scripts that Testcontainers copies into a container call these programs of other Kafka images.
script /bin/bash 'exec /bin/sh "$@"'
for path in /etc/kafka/docker/run /etc/confluent/docker/run /etc/confluent/docker/launch; do
    script "$path" 'exec dmq standalone'
done
script /etc/confluent/docker/bash-config ''
script /etc/confluent/docker/configure ''

{ cat /etc/passwd && echo 'dmq:x:10001:10001::/var/lib/dmq:/bin/sh'; } >"$root/etc/passwd"
{ cat /etc/group && echo 'dmq:x:10001:'; } >"$root/etc/group"
# A new volume gets the mode of its mount point, and the container can have any user id.
for directory in /var/lib/dmq /var/lib/kafka/data; do
    mkdir -p "$root$directory"
    chown 10001:10001 "$root$directory"
    chmod 1777 "$root$directory"
done
