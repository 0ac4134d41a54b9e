"""Replaces the module that starts Apache Kafka for kafka-python's tests. Its source package omits this
module. With KAFKA_URI, the tests start no broker and use only the first class."""


class ExternalService:
    """A running broker."""

    def __init__(self, host, port):
        self.host, self.port = host, port

    def open(self):
        """Nothing to start."""

    def close(self):
        """Nothing to stop."""

    def dump_logs(self):
        """The logs are not accessible."""

    def wait_for(self, pattern, timeout=None):
        """The broker is ready."""
        return True


class SpawnedService:
    """The tests import this class but do not use it."""

    def __init__(self, *arguments, **settings):
        raise RuntimeError("the tests must not start Apache Kafka")
