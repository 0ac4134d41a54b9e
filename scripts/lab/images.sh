#!/usr/bin/env bash
# Builds the images of the lab without a registry, for `docker load` and `ctr images import`. Needs root.
#
# usage: DMQ=FILE images.sh DIR [dmq|postgres]...
#
#   dmq.tar       dmq:latest, built with the Dockerfile of the repository from the program DMQ
#   base.tar      a stand-in for the base image of the Dockerfile, with the libraries that DMQ needs
#   postgres.tar  a stand-in for postgres:17, with the Postgres server of this machine
#
# Inside a lab, the build uses its Docker engine. Otherwise it starts its own lab.
# Needs the Debian packages binutils, busybox-static and jq.
set -euo pipefail

here=$(dirname "$(realpath "$0")")
repository=$(realpath "$here/../..") output=$(realpath -m "${1:?a directory}") work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$output"

# new_root NAME: starts an image with a shell.
new_root() {
    root=$work/$1
    mkdir -p "$root"/{etc,bin} && mkdir -m 1777 "$root/tmp"
    echo 'root:x:0:0::/root:/bin/sh' >"$root/etc/passwd"
    echo 'root:x:0:' >"$root/etc/group"
    echo 'hosts: files dns' >"$root/etc/nsswitch.conf"
    cp /bin/busybox "$root/bin/"
    for applet in $(busybox --list | grep -vx busybox); do ln -s busybox "$root/bin/$applet"; done
}

# add_libraries PROGRAM...: static programs have none.
add_libraries() {
    { ldd "$@" 2>/dev/null || true; } | sed -n 's,^\t[^/]*\(/[^ ]*\) (.*,\1,p' | sort -u |
        xargs --no-run-if-empty cp --parents --dereference -t "$root"
    # The loader needs it for libraries outside its default directories.
    cp /etc/ld.so.cache "$root/etc/"
}

# pack TAG CONFIG: writes the archive. CONFIG is JSON.
pack() {
    local image=$root.image digest
    mkdir "$image"
    tar --create --file "$image/layer.tar" --numeric-owner --directory "$root" .
    digest=$(sha256sum "$image/layer.tar" | cut -d' ' -f1)
    jq --null-input --argjson config "$2" --arg layer "sha256:$digest" --arg arch "$(dpkg --print-architecture)" \
        '{architecture: $arch, os: "linux", rootfs: {type: "layers", diff_ids: [$layer]},
          history: [{created_by: "images.sh"}], config: ({Env: ["PATH=/usr/bin:/bin"]} + $config)}' >"$image/config.json"
    echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >"$image/manifest.json"
    tar --create --file "$output/$(basename "$root").tar" --directory "$image" manifest.json config.json layer.tar
}

# It has the user, the paths and the variables of the official image.
build_postgres() {
    local servers=(/usr/lib/postgresql/*/bin) bin
    bin=${servers[-1]}
    new_root postgres
    cp --parents -r "$bin"/{postgres,initdb,pg_isready} "$bin"/../lib/{plpgsql,dict_snowball}.so \
        /usr/share/postgresql /usr/share/zoneinfo "$root"
    add_libraries "$bin"/{postgres,initdb,pg_isready}
    echo 'postgres:x:999:999::/var/lib/postgresql:/bin/sh' >>"$root/etc/passwd"
    echo 'postgres:x:999:' >>"$root/etc/group"
    install --directory --owner 999 --group 999 "$root"/var/{lib/postgresql/data,run/postgresql}
    cat >"$root/bin/start" <<'END'
#!/bin/sh
set -e
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    [ "${POSTGRES_HOST_AUTH_METHOD:-}" = trust ] || : "${POSTGRES_PASSWORD:?}"
    echo "${POSTGRES_PASSWORD:-}" >/tmp/password
    initdb --no-sync --encoding UTF8 --username "$POSTGRES_USER" --pwfile /tmp/password
    echo "CREATE DATABASE $POSTGRES_DB" | postgres --single postgres
    echo "host all all all ${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}" >>"$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >>"$PGDATA/postgresql.conf"
fi
exec "$@"
END
    chmod 755 "$root/bin/start"
    pack postgres:17 "{\"User\": \"postgres\", \"Entrypoint\": [\"/bin/start\"], \"Cmd\": [\"postgres\"],
        \"StopSignal\": \"SIGINT\", \"Env\": [\"PATH=$bin:/bin\", \"PGDATA=/var/lib/postgresql/data\"]}"
}

build_dmq() {
    if [ -z "${INSIDE_LAB:-}" ]; then
        "$here/lab.sh" with docker "$here/images.sh" "$output" dmq
        return
    fi
    new_root base
    add_libraries "${DMQ:?the program}"
    pack "$(sed -n 's/^FROM //p' "$repository/Dockerfile" | tail -n 1)" '{"Cmd": ["sh"]}'
    docker load --quiet --input "$output/base.tar"
    mkdir -p "$work/context/deploy"
    cp "$repository/Dockerfile" "$work/context/"
    cp -r "$repository/deploy/image" "$work/context/deploy/"
    strip --strip-debug -o "$work/context/dmq" "$DMQ"
    DOCKER_BUILDKIT=1 docker build --progress plain --build-arg BINARY=prebuilt --tag dmq "$work/context" \
        >"$work/log" 2>&1 || { cat "$work/log" >&2 && exit 1; }
    docker save --output "$output/dmq.tar" dmq:latest
}

names=("${@:2}")
[ ${#names[@]} -gt 0 ] || names=(dmq postgres)
for name in "${names[@]}"; do
    case $name in
    dmq) build_dmq ;;
    postgres) build_postgres ;;
    *) echo "unknown image $name; the images are dmq and postgres" >&2 && exit 2 ;;
    esac
done
