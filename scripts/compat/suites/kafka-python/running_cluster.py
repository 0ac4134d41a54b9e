"""A plugin of pytest for kafka-python's tests of SASL and TLS. Each of them starts Apache Kafka with its
own settings. With this plugin, they use a running cluster that accepts all mechanisms, with and without TLS.

Environment variables:

SUITE_BROKER         address of a broker
SUITE_CERTIFICATES   directory with the certificate of the CA in the file ca-cert
"""

import os

from kafka import KafkaAdminClient
from test.integration.fixtures import KafkaFixture, client_params
from test.service import ExternalService


def connect(fixture):
    """Replaces the method that starts Apache Kafka."""
    host, port = os.environ["SUITE_BROKER"].rsplit(":", 1)
    fixture.host, fixture.port = host, int(port)
    fixture.child = ExternalService(fixture.host, fixture.port)
    fixture.ssl_dir = os.environ["SUITE_CERTIFICATES"]
    fixture.external = fixture.running = True


def list_topics(fixture):
    """Replaces the method that runs kafka-topics.sh."""
    with KafkaAdminClient(**client_params(fixture, "topics")) as admin:
        return admin.list_topics()


KafkaFixture.open = connect
KafkaFixture.get_topic_names = list_topics
