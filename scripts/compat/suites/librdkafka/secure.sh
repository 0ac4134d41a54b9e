# Functions for librdkafka.sh, which sources this file: a cluster for the tests of logins, TLS and
# ACLs.
#
# shellcheck shell=bash disable=SC2154

# The password of the user `suite` and of all keys.
password='password-of-the-suite'

# start_identity_provider: sets `issuer` and `endpoints`, the URLs of an identity provider. It ends
# with the script.
start_identity_provider() {
    [ -z "${issuer:-}" ] || return 0
    local dir=$out/identity-provider
    mkdir -p "$dir"
    {
        "$DMQ" cert node broker-1 --cluster-id identity-provider --host localhost --ca "$dir" --out "$dir"
        openssl genrsa -out "$dir/token.key" 2048
        openssl genrsa -out "$dir/client.key" 2048
        openssl rsa -in "$dir/client.key" -aes256 -passout "pass:$password" -out "$dir/encrypted.key"
    } >"$dir/keys.log" 2>&1 || fail_with_log "$dir/keys.log"
    coproc provider { exec python3 "$here/librdkafka/identity-provider.py" "$dir" 2>"$dir/requests.log"; }
    read -r issuer endpoints <&"${provider[0]}" || fail_with_log "$dir/requests.log"
    export VALID_OIDC_URL=$endpoints/token
    export EXPIRED_TOKEN_OIDC_URL=$endpoints/expired
    export INVALID_OIDC_URL=$endpoints/malformed
    export OAUTHBEARER_CLIENT_PRIVATE_KEY=$dir/client.key
    export OAUTHBEARER_CLIENT_PRIVATE_KEY_ENCRYPTED=$dir/encrypted.key
    export OAUTHBEARER_CLIENT_PRIVATE_KEY_PASSWORD=$password
}

# start_secure_cluster [SETTING=VALUE...]: the same as `cluster`, but with TLS and ACLs. Clients can
# also connect without a login.
start_secure_cluster() {
    installed
    start_identity_provider
    # 0142 waits until clients log in again.
    SECURE=optional OIDC_ISSUER=$issuer OIDC_CA=$out/identity-provider/ca.crt \
        cluster connections.max.reauth.ms=10000 "$@"
    allow_all ANONYMOUS suite
}

# convert_certificates DIR: writes the certificate of the administrator to DIR in the formats that
# 0097 reads.
convert_certificates() {
    local from=$cluster_dir/data/security
    cat "$from/ca.crt" "$from/users-ca.crt" >"$1/all-cas.pem"
    openssl x509 -in "$from/ca.crt" -outform der -out "$1/ca.der"
    openssl x509 -in "$from/client.crt" -outform der -out "$1/client.der"
    openssl pkcs12 -export -in "$from/client.crt" -inkey "$from/client.key" -certfile "$from/ca.crt" \
        -passout "pass:$password" -out "$1/client.p12"
    export SSL_pkcs=$1/client.p12 SSL_password=$password
    export SSL_ca_der=$1/ca.der SSL_all_cas_pem=$1/all-cas.pem
    export SSL_pub_der=$1/client.der SSL_pub_pem=$from/client.crt SSL_priv_pem=$from/client.key
    # The cluster also accepts clients without a certificate.
    export SSL_client_auth=requested
}

# configure_clients DIR: writes the configuration of each test that needs a login or TLS to
# DIR/NUMBER.conf. The tests of ACLs skip themselves if their clients log in.
configure_clients() {
    local number from=$cluster_dir/data/security
    convert_certificates "$1"
    for number in 0097 0126 0135 0142; do
        printf '%s\n' "bootstrap.servers=$bootstrap" "ssl.ca.location=$from/ca.crt" >"$1/$number.conf"
    done
    # These tests start Java for each change of an ACL.
    for number in 0109 0115 0119; do
        printf '%s\n' "bootstrap.servers=$bootstrap" test.timeout.multiplier=10 >"$1/$number.conf"
    done
    printf '%s\n' security.protocol=ssl "ssl.certificate.location=$from/client.crt" \
        "ssl.key.location=$from/client.key" "ssl.key.password=$password" >>"$1/0097.conf"
    # Each of its parts waits for several seconds.
    printf '%s\n' security.protocol=sasl_ssl sasl.mechanisms=OAUTHBEARER sasl.oauthbearer.method=oidc \
        sasl.oauthbearer.client.id=suite "sasl.oauthbearer.client.secret=$password" \
        "sasl.oauthbearer.token.endpoint.url=$VALID_OIDC_URL" test.timeout.multiplier=3 >>"$1/0126.conf"
    printf '%s\n' security.protocol=sasl_ssl sasl.mechanisms=SCRAM-SHA-256 sasl.username=suite \
        "sasl.password=$password" | tee -a "$1/0135.conf" >>"$1/0142.conf"
}
