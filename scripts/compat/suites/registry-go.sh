#!/usr/bin/env bash
# Runs the tests of Confluent's Go client for schema registries, and those of its serializers.
#
# usage: scripts/compat/suites/registry-go.sh [--short] [TEST...]
#
# The tests of the serializers are written for a simulated registry. Here, each gets an empty context
# of a real one. The drivers for the key services of clouds are removed, so that no test can call one.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
source "$here/registry/install.sh"
needs go c++ curl
module=$build/module-$go_version

# build_tests PACKAGE: builds the tests of a package below schemaregistry/.
build_tests() {
    [ -e "$module/schemaregistry/$1/tests" ] && return
    (cd "$module/schemaregistry/$1" && go test -mod=mod -vet=off -c -o tests) >"$build/build.log" 2>&1 ||
        fail_with_log "$build/build.log"
}

if [ ! -e "$module/complete" ]; then
    rm -rf "$module"
    source=$(cd "$build" && go mod download -json "$go_client@v$go_version" | sed -nE 's/^\s*"Dir": "(.*)".*/\1/p')
    cp -r --no-preserve=mode "$source" "$module"
    sed -i -E 's|"mock://"|os.Getenv("TEST_URL")|
        s|^import \($|&\n\t"os"|; /^\s*_ ".*\/(awskms|azurekms|gcpkms|hcvault)"$/d' \
        "$module"/schemaregistry/serde/{avrov2/avro,jsonschema/json_schema,protobuf/protobuf}_test.go
    touch "$module/complete"
fi
formats=(avrov2 jsonschema protobuf)
[ -z "$short" ] || formats=()
build_tests .
for format in "${formats[@]}"; do build_tests "serde/$format"; done
cluster
urls=$(registry_urls)
export REGISTRY_URL=${urls%%,*}
echo "{\"SchemaRegistryURL\": \"$REGISTRY_URL\"}" >"$module/kafka/testconf.json"

# run PACKAGE PATTERN: runs the matching tests of a package, each in its own process. Some leave
# rules behind that the next one would use.
run() {
    local name
    cd "$module/schemaregistry/$1"
    for name in $(./tests -test.list "$2"); do
        [ ${#only[@]} = 0 ] || [[ " ${only[*]} " == *" $name "* ]] || continue
        TEST_URL=$REGISTRY_URL/contexts/.${1##*/}-$name \
            ./tests -test.v=test2json -test.timeout 2m -test.run "^$name\$" 2>&1 || true
    done | go tool test2json -t
}

# The simulated registry checks no compatibility. The tests of migration rules rename fields between
# major versions, which a real one allows with this setting.
curl --silent --show-error --fail --noproxy '*' --retry 10 --output /dev/null --request PUT \
    --data '{"compatibilityGroup": "application.version"}' "$REGISTRY_URL/config/:.__GLOBAL:"

{
    (run . '^TestClient$')
    for format in "${formats[@]}"; do (run "serde/$format" ^Test); done
} >"$out/results.json"
judge registry-go "confluent-kafka-go $go_version (Go module), package schemaregistry" go "$out/results.json"
finish
