#!/bin/sh
# Creates the certificates of production.yml, each in the volume of its service. They are valid for a year. A later
# run renews those that are older than 180 days, or whose hosts have changed.
set -eu
cd /out

# issue DIRECTORY USER_ID ARGUMENT...: the arguments are those of `dmq cert`.
issue() {
    directory=$1 owner=$2
    shift 2
    request=$directory/request
    if [ -f "$request" ] && [ "$(cat "$request")" = "$*" ] && [ -z "$(find "$request" -mtime +180)" ]; then return; fi
    dmq cert "$@" --ca ca --out "$directory" >/dev/null
    chown -R "$owner" "$directory"
    echo "$*" >"$request"
    echo "created the certificate of $directory"
}

for node in metadata-*; do
    issue "$node" 10001 node "$node" --host "$node" --host localhost --host "$PUBLIC_HOST"
done
for node in broker-*; do
    issue "$node" 10001 node "$node" --host "$node" --host localhost --host "$PUBLIC_HOST" --host schema-registry
done
issue admin 10001 user admin
issue prometheus 65534 user prometheus
cp ca/ca.crt console/

# `dmq cert revoke` writes this list next to the CA.
if [ -f ca/revoked.crl ]; then
    for node in metadata-* broker-*; do cp ca/revoked.crl "$node/revoked.new" && mv "$node/revoked.new" "$node/revoked.crl"; done
fi

if [ ! -s grafana/password ]; then
    (umask 077 && head -c 16 /dev/urandom | od -A n -t x1 | tr -d ' ' >grafana/password)
fi
chown 472 grafana/password
