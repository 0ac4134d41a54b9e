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
# As there, arguments are variables, and the log is on standard output.
script /bin/bash 'exec /bin/sh "$@"'
ln -s ../../bin/env "$root/usr/bin/env"
for path in /etc/kafka/docker/run /etc/confluent/docker/run /etc/confluent/docker/launch; do
    script "$path" 'exec env "$@" dmq standalone 2>&1'
done
script /etc/confluent/docker/bash-config ''
script /etc/confluent/docker/configure ''

# appuser is the user of Kafka's image, and dmq that of the chart and of the Compose files.
cp /etc/passwd /etc/group "$root/etc/"
for user in appuser:1000 dmq:10001; do
    echo "${user%:*}:x:${user#*:}:${user#*:}::/var/lib/dmq:/bin/sh" >>"$root/etc/passwd"
    echo "${user%:*}:x:${user#*:}:" >>"$root/etc/group"
done
# A new volume gets the mode of its mount point, and the container can have any user id.
for directory in /var/lib/dmq /var/lib/kafka/data /opt/kafka /opt/kafka/config /etc/kafka/secrets /mnt/shared/config; do
    mkdir -p "$root$directory"
    chown 1000:1000 "$root$directory"
    chmod 1777 "$root$directory"
done
