# shellcheck shell=bash
# Installs the clients of a schema registry. Several suites use them, after lib.sh.
registry=$PWD/target/suites/registry
js_version=1.10.1
go_client=github.com/confluentinc/confluent-kafka-go/v2 go_version=2.16.1
mkdir -p "$registry"

install_js() {
    needs node npm
    [ -e "$registry/js-$js_version" ] && return
    # Confluent's tests call `toThrowError`, which Jest 30 has removed.
    npm install --silent --no-audit --prefix "$registry" "@confluentinc/schemaregistry@$js_version" \
        @kafkajs/confluent-schema-registry@4.1.0 kafkajs@2.2.4 jest@29.7.0 jest-junit@17.0.0
    touch "$registry/js-$js_version"
}

# registry_urls: prints the REST addresses of the current cluster's brokers, separated by commas.
registry_urls() {
    python3 -c 'import json, sys
print(*(broker["url"] for broker in json.load(open(sys.argv[1]))["services"]["storage-services"]), sep=",")' \
        "${cluster_dir:?}/services.json"
}
