"""A secured Apache Kafka with its own CA and identity provider, in the working directory."""
import base64
import http.server
import json
import socket
import ssl
import subprocess
import threading
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
SECRET = "secret-of-the-source"
MODULES = "org.apache.kafka.common.security"
PROTOCOLS = {"OPEN": "PLAINTEXT", "CONTROLLER": "PLAINTEXT", "SASL": "SASL_SSL", "SCRAM": "SASL_PLAINTEXT",
             "MTLS": "SSL"}
SESSION_SECONDS = 10


def install():
    """Downloads Kafka if it is missing. Returns the directory of its jars."""
    return subprocess.check_output([HERE.parent / "kafka-tools.sh", "jars"], text=True).strip()


def token(seconds):
    """Returns an unsigned token, which Kafka's default validator accepts."""
    parts = [{"alg": "none"}, {"sub": "mirror", "exp": time.time() + seconds}]
    return "".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)


class TokenEndpoint(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        form = self.rfile.read(int(self.headers["content-length"]))
        login = "Basic " + base64.b64encode(f"mirror:{SECRET}".encode()).decode()
        if self.headers["authorization"] != login or form != b"grant_type=client_credentials&scope=kafka":
            return self.send_error(401)
        body = json.dumps({"access_token": token(SESSION_SECONDS), "expires_in": SESSION_SECONDS}).encode()
        self.send_response(200)
        self.send_header("content-length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


def create_certificates():
    """The client's certificate has no extensions, so OpenSSL up to 3.1 gives it version 1."""
    key = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    Path("server.ext").write_text("subjectAltName=IP:127.0.0.1")
    commands = [f"openssl req -x509 {key} -keyout ca.key -subj /CN=source -out ca.crt"]
    for name, options in [("server", "-extfile server.ext"), ("mirror", "")]:
        commands += [f"openssl req {key} -keyout {name}.key -subj /CN={name} -out {name}.csr",
                     f"openssl x509 -req -in {name}.csr -CA ca.crt -CAkey ca.key -CAcreateserial {options} "
                     f"-out {name}.crt", f"cat {name}.key {name}.crt >{name}.pem"]
    subprocess.run(" && ".join(commands), shell=True, check=True, capture_output=True)


def reserve_port():
    """Returns a socket that keeps its port from other programs, but lets Kafka listen on it."""
    reserved = socket.socket()
    reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    reserved.bind(("127.0.0.1", 0))
    return reserved


class Source:
    def __init__(self, other_authorities):
        create_certificates()
        Path("trusted.crt").write_text("".join(file.read_text() for file in [Path("ca.crt"), *other_authorities]))
        endpoint = http.server.ThreadingHTTPServer(("127.0.0.1", 0), TokenEndpoint)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain("server.pem")
        endpoint.socket = tls.wrap_socket(endpoint.socket, server_side=True)
        threading.Thread(target=endpoint.serve_forever, daemon=True).start()
        self.token_url = f"https://127.0.0.1:{endpoint.server_port}/token"
        self.ports = {name: reserve_port() for name in PROTOCOLS}
        self.address = {name: f"127.0.0.1:{port.getsockname()[1]}" for name, port in self.ports.items()}
        Path("server.properties").write_text(self.settings())
        jars = install()
        java = ["java", "-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", f"{jars}/*",
                f"-Dlog4j2.configurationFile={jars}/log4j2.properties"]
        self.process = subprocess.Popen([*java, HERE / "Source.java", "server.properties", self.address["OPEN"], SECRET],
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def settings(self):
        scram = f"sasl.jaas.config={MODULES}.scram.ScramLoginModule required;"
        return f"""
            process.roles=broker,controller
            node.id=1
            log.dirs=kafka
            controller.quorum.voters=1@{self.address["CONTROLLER"]}
            controller.listener.names=CONTROLLER
            inter.broker.listener.name=OPEN
            listeners={",".join(f"{name}://{address}" for name, address in self.address.items())}
            listener.security.protocol.map={",".join(map(":".join, PROTOCOLS.items()))}
            num.network.threads=1
            offsets.topic.replication.factor=1
            offsets.topic.num.partitions=1
            log.cleaner.dedupe.buffer.size=4194304
            broker.session.timeout.ms=60000
            authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
            super.users=User:ANONYMOUS;User:mirror;User:CN=mirror
            connections.max.reauth.ms={SESSION_SECONDS * 1000}
            ssl.keystore.type=PEM
            ssl.keystore.location=server.pem
            ssl.truststore.type=PEM
            ssl.truststore.location=trusted.crt
            listener.name.mtls.ssl.client.auth=required
            listener.name.scram.sasl.enabled.mechanisms=SCRAM-SHA-256
            listener.name.scram.scram-sha-256.{scram}
            listener.name.sasl.sasl.enabled.mechanisms=SCRAM-SHA-512,PLAIN,OAUTHBEARER
            listener.name.sasl.scram-sha-512.{scram}
            listener.name.sasl.plain.sasl.jaas.config={MODULES}.plain.PlainLoginModule required \
                user_mirror="{SECRET}";
            listener.name.sasl.oauthbearer.sasl.jaas.config={MODULES}.oauthbearer.OAuthBearerLoginModule required \
                unsecuredLoginStringClaim_sub="broker";
        """

    def run(self, command):
        """Runs a command of Source.java."""
        print(command, file=self.process.stdin, flush=True)
        assert "done\n" in self.process.stdout, f"Kafka has ended during `{command}`"

    def client_file(self, name, listener, settings):
        """Writes client properties. Returns the address and the option that `dmq` needs."""
        protocol = PROTOCOLS[listener]
        trust = ["ssl.truststore.location=ca.crt"] if "SSL" in protocol else []
        lines = [f"bootstrap.servers={self.address[listener]}", f"security.protocol={protocol}", *trust, *settings]
        Path(f"{name}.properties").write_text("\n".join(lines))
        return f"{self.address[listener]} --source-config {name}.properties"

    def stop(self):
        self.process.kill()
        self.process.wait()
