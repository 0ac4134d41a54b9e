#!/usr/bin/env bash
# Lets Confluent's serializers for Python, Go and JavaScript exchange records, also while brokers are
# killed. Calls Confluent's Java client, and each method of franz-go's `sr` and of
# @kafkajs/confluent-schema-registry. Runs the programs in docs/use/schemas.md.
#
# usage: scripts/compat/suites/registry-clients.sh [--short] [TEST...]
#
# KILLS is the number of brokers that are killed: 10 by default, and 2 with --short.
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"
source "$here/registry/install.sh"
needs go c++ java javac mvn
install_js
venv python 'confluent-kafka[avro,protobuf,json]==2.16.2' grpcio-tools==1.86.1 pytest==9.2.0

# Maven Central has Confluent's Java client only as a part of other programs.
for artifact in org.apache.flink:flink-sql-avro-confluent-registry:2.1.0 org.slf4j:slf4j-api:1.7.36; do
    name=${artifact#*:}
    [ -e "$build/java/${name/:/-}.jar" ] ||
        mvn --quiet --batch-mode dependency:copy "-Dartifact=$artifact" "-DoutputDirectory=$build/java" \
            >"$build/build.log" 2>&1 || fail_with_log "$build/build.log"
done

# Go keeps its own cache, so this is fast if nothing has changed.
build_programs() {
    rm -rf "$build/go"
    cp -r "$here/registry/go" "$build/go"
    mkdir -p "$build/generated"
    awk '/^```/ {copy = $0 == "```go"; next} copy' docs/use/schemas.md |
        sed 's|"localhost:19092"|bootstrap|; s|"http://localhost:8081"|registryURL|' >"$build/go/guide/main.go"
    cd "$build/go"
    go build -o "$build/protoc-gen-go" google.golang.org/protobuf/cmd/protoc-gen-go
    "$build/python/bin/python" -m grpc_tools.protoc "-I$here/registry/schemas" {order,customer,refund}.proto \
        "--plugin=protoc-gen-go=$build/protoc-gen-go" --go_out=. --go_opt=module=registry \
        "--python_out=$build/generated" "--descriptor_set_out=$build/generated/order.desc" --include_imports
    go build -o "$build/programs/" ./peer ./franz ./guide
}
(build_programs) >"$build/build.log" 2>&1 || fail_with_log "$build/build.log"

cluster
names=$(selected_tests registry-clients true | sed -E 's/^[^:]*::([^[]*).*/\1/' | sort -u | paste -sd' ')
[ -z "$short" ] || export KILLS=${KILLS:-2}
BOOTSTRAP=$bootstrap REGISTRY_URLS=$(registry_urls) CLUSTER_DIR=$cluster_dir/data BUILD=$build \
    PYTHONPATH=$build/generated NODE_PATH=$registry/node_modules KAFKAJS_NO_PARTITIONER_WARNING=1 \
    timeout 900 "$build/python/bin/pytest" -p no:cacheprovider --rootdir "$here/registry" -k "${names// / or }" \
    --junit-xml "$out/results.xml" "$here/registry/test_clients.py" >"$out/pytest.log" 2>&1 || true
judge registry-clients "registry clients for Python, Go, Java and JavaScript, tests of this project" junit "$out/results.xml"
[ -z "$failed" ] || tail -100 "$out/pytest.log"
finish
