"""Tests typical uses of aiokafka: producers, consumers, groups and the admin client. BOOTSTRAP contains
the addresses of the brokers."""

import asyncio
import inspect
import os
import re
import uuid

import pytest
from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener, TopicPartition
from aiokafka.admin import AIOKafkaAdminClient, NewPartitions, NewTopic, RecordsToDelete
from aiokafka.admin.config_resource import ConfigResource, ConfigResourceType
from aiokafka.errors import MessageSizeTooLargeError, OffsetOutOfRangeError, TopicAlreadyExistsError
from aiokafka.structs import OffsetAndMetadata

BOOTSTRAP = os.environ["BOOTSTRAP"]
TIME = 1_700_000_000_000


def with_clients(case):
    """Runs a test in its own event loop and closes its clients."""

    async def run():
        clients = Clients()
        try:
            await asyncio.wait_for(case(clients), 60)
        finally:
            await clients.close()

    def wrapped():
        asyncio.run(run())

    wrapped.__name__, wrapped.__doc__ = case.__name__, case.__doc__
    return wrapped


class Clients:
    """Creates clients and topics, and closes the clients."""

    def __init__(self):
        self.clients = []

    async def start(self, client):
        self.clients.append(client)
        await client.start()
        return client

    async def close(self):
        for client in reversed(self.clients):
            await (client.close() if isinstance(client, AIOKafkaAdminClient) else client.stop())

    async def admin(self):
        return await self.start(AIOKafkaAdminClient(bootstrap_servers=BOOTSTRAP))

    async def producer(self, **settings):
        return await self.start(AIOKafkaProducer(bootstrap_servers=BOOTSTRAP, **settings))

    async def consumer(self, *topics, **settings):
        settings = {"auto_offset_reset": "earliest", "heartbeat_interval_ms": 200, **settings}
        return await self.start(AIOKafkaConsumer(*topics, bootstrap_servers=BOOTSTRAP, **settings))

    async def topic(self, partitions=1, **settings):
        name = f"aiokafka-{uuid.uuid4()}"
        configs = {key.replace("_", "."): value for key, value in settings.items()}
        await (await self.admin()).create_topics([NewTopic(name, partitions, 3, topic_configs=configs)])
        return name

    async def topic_with_records(self, count=10, partitions=1):
        """Creates a topic with numbered records in its first partition."""
        topic = await self.topic(partitions)
        producer = await self.producer(acks="all")
        sent = [await producer.send(topic, str(n).encode(), partition=0, timestamp_ms=TIME + n) for n in range(count)]
        await asyncio.gather(*sent)
        return topic


async def read(consumer, count):
    records = []
    while len(records) < count:
        for batch in (await consumer.getmany(timeout_ms=1000)).values():
            records += batch
    return records


async def wait_until(description, condition):
    """Waits for a condition. Brokers learn of changes at different times, and the admin client uses any of them."""
    for _ in range(600):
        result = condition()
        if await result if inspect.isawaitable(result) else result:
            return
        await asyncio.sleep(0.05)
    raise AssertionError(f"timeout: {description}")


def assigned_partitions(consumer):
    return sorted(partition.partition for partition in consumer.assignment())


@pytest.mark.parametrize("codec", [None, "gzip", "snappy", "lz4", "zstd"])
@pytest.mark.parametrize("acks", [0, 1, "all"])
def test_consumed_records_equal_produced_ones(codec, acks):
    async def case(clients):
        topic = await clients.topic()
        consumer = await clients.consumer(topic)
        # This waits for the leader. Before it knows the partition, records without acknowledgements are lost.
        await consumer.end_offsets([TopicPartition(topic, 0)])
        producer = await clients.producer(compression_type=codec, acks=acks)
        values = [b"a" * 3000, b"", None]
        for value in values:
            await producer.send_and_wait(topic, value, key=b"k", headers=[("h", b"1"), ("h", b"2")], timestamp_ms=TIME)
        records = await read(consumer, len(values))
        assert [record.value for record in records] == values
        assert {(record.key, tuple(record.headers), record.timestamp) for record in records} == {(b"k", (("h", b"1"), ("h", b"2")), TIME)}

    with_clients(case)()


@with_clients
async def test_idempotent_producer_keeps_order(clients):
    topic = await clients.topic()
    producer = await clients.producer(enable_idempotence=True, linger_ms=1)
    sent = await asyncio.gather(*[await producer.send(topic, str(n).encode(), partition=0) for n in range(500)])
    assert [metadata.offset for metadata in sent] == list(range(500))
    assert [int(record.value) for record in await read(await clients.consumer(topic), 500)] == list(range(500))


@with_clients
async def test_manually_built_batch(clients):
    topic = await clients.topic()
    producer = await clients.producer()
    batch = producer.create_batch()
    for n in range(20):
        assert batch.append(key=None, value=str(n).encode(), timestamp=TIME) is not None
    metadata = await (await producer.send_batch(batch, topic, partition=0))
    assert metadata.offset == 0
    assert len(await read(await clients.consumer(topic), 20)) == 20


@with_clients
async def test_log_append_time(clients):
    topic = await clients.topic(message_timestamp_type="LogAppendTime")
    metadata = await (await clients.producer()).send_and_wait(topic, b"v", timestamp_ms=TIME)
    [record] = await read(await clients.consumer(topic), 1)
    assert record.timestamp == metadata.timestamp > TIME
    assert (record.timestamp_type, metadata.timestamp_type) == (1, 1)


@with_clients
async def test_too_large_record_is_refused(clients):
    topic = await clients.topic(max_message_bytes="1000")
    with pytest.raises(MessageSizeTooLargeError):
        await (await clients.producer()).send_and_wait(topic, b"x" * 2000)


@with_clients
async def test_offsets_and_seek(clients):
    topic = await clients.topic_with_records()
    partition = TopicPartition(topic, 0)
    consumer = await clients.consumer()
    consumer.assign([partition])
    assert await consumer.beginning_offsets([partition]) == {partition: 0}
    assert await consumer.end_offsets([partition]) == {partition: 10}
    found = await consumer.offsets_for_times({partition: TIME + 4})
    assert (found[partition].offset, found[partition].timestamp) == (4, TIME + 4)
    assert await consumer.offsets_for_times({partition: TIME + 99}) == {partition: None}
    consumer.seek(partition, 7)
    assert [int(record.value) for record in await read(consumer, 3)] == [7, 8, 9]
    await consumer.seek_to_beginning()
    assert (await consumer.getone()).offset == 0
    await consumer.seek_to_end()
    assert await consumer.position(partition) == 10
    assert consumer.highwater(partition) == 10


@with_clients
async def test_pause_and_resume(clients):
    topic = await clients.topic_with_records()
    partition = TopicPartition(topic, 0)
    consumer = await clients.consumer(topic)
    assert len(await read(consumer, 10)) == 10
    consumer.pause(partition)
    assert consumer.paused() == {partition}
    await (await clients.producer(acks="all")).send_and_wait(topic, b"10", partition=0)
    assert await consumer.getmany(timeout_ms=300) == {}
    consumer.resume(partition)
    assert (await consumer.getone()).value == b"10"


@with_clients
async def test_out_of_range_without_reset(clients):
    topic = await clients.topic_with_records()
    partition = TopicPartition(topic, 0)
    consumer = await clients.consumer(auto_offset_reset="none")
    consumer.assign([partition])
    consumer.seek(partition, 99)
    with pytest.raises(OffsetOutOfRangeError) as error:
        await consumer.getone()
    assert error.value.args[0] == {partition: 99}


@with_clients
async def test_group_continues_at_committed_offset(clients):
    topic, group = await clients.topic_with_records(), f"g-{uuid.uuid4()}"
    partition = TopicPartition(topic, 0)
    first = await clients.consumer(topic, group_id=group, enable_auto_commit=False)
    await read(first, 10)
    assert await first.committed(partition) is None
    await first.commit({partition: OffsetAndMetadata(6, "half")})
    await first.stop()
    second = await clients.consumer(topic, group_id=group, enable_auto_commit=False)
    assert (await second.getone()).offset == 6
    offsets = await (await clients.admin()).list_consumer_group_offsets(group)
    assert offsets[partition] == OffsetAndMetadata(6, "half")


@with_clients
async def test_offsets_are_committed_on_close(clients):
    topic, group = await clients.topic_with_records(), f"g-{uuid.uuid4()}"
    first = await clients.consumer(topic, group_id=group)
    await read(first, 10)
    await first.stop()
    second = await clients.consumer(topic, group_id=group)
    assert await second.committed(TopicPartition(topic, 0)) == 10


@with_clients
async def test_members_share_partitions_and_are_notified(clients):
    topic, group = await clients.topic(3), f"g-{uuid.uuid4()}"
    notifications = []

    class Listener(ConsumerRebalanceListener):
        def on_partitions_revoked(self, revoked):
            notifications.append(("revoked", len(revoked)))

        def on_partitions_assigned(self, assigned):
            notifications.append(("assigned", len(assigned)))

    first = await clients.consumer(group_id=group)
    first.subscribe([topic], listener=Listener())
    await wait_until("all partitions", lambda: assigned_partitions(first) == [0, 1, 2])
    second = await clients.consumer(topic, group_id=group)
    await wait_until("both members have partitions", lambda: assigned_partitions(second) and sorted(assigned_partitions(first) + assigned_partitions(second)) == [0, 1, 2])
    assert notifications[:3] == [("revoked", 0), ("assigned", 3), ("revoked", 3)]
    await first.stop()
    await wait_until("all partitions", lambda: assigned_partitions(second) == [0, 1, 2])
    [described] = (await (await clients.admin()).describe_consumer_groups([group]))[0].groups
    assert described[1:4] == (group, "Stable", "consumer")


@with_clients
async def test_static_member_keeps_its_partitions(clients):
    topic, group = await clients.topic(2), f"g-{uuid.uuid4()}"
    settings = {"group_id": group, "session_timeout_ms": 30_000}
    first = await clients.consumer(topic, group_instance_id="a", **settings)
    second = await clients.consumer(topic, group_instance_id="b", **settings)
    await wait_until("both members have partitions", lambda: sorted(assigned_partitions(first) + assigned_partitions(second)) == [0, 1] and assigned_partitions(first))
    before = assigned_partitions(first)
    await first.stop()
    again = await clients.consumer(topic, group_instance_id="a", **settings)
    await wait_until("the same partitions", lambda: assigned_partitions(again) == before)
    assert len(assigned_partitions(second)) == 1


@with_clients
async def test_pattern(clients):
    prefix, admin = f"found-{uuid.uuid4()}", await clients.admin()
    await admin.create_topics([NewTopic(f"{prefix}-a", 1, 1)])
    consumer = await clients.consumer(group_id=prefix, metadata_max_age_ms=200)
    consumer.subscribe(pattern=f"^{re.escape(prefix)}-.*")
    await wait_until("the first topic", lambda: len(consumer.assignment()) == 1)
    await admin.create_topics([NewTopic(f"{prefix}-b", 1, 1)])
    await wait_until("both topics", lambda: len(consumer.assignment()) == 2)


@with_clients
async def test_topics(clients):
    topic, admin = await clients.topic(), await clients.admin()
    again = await admin.create_topics([NewTopic(topic, 1, 1)])
    assert again.topic_errors[0][1] == TopicAlreadyExistsError.errno

    async def is_listed():
        return topic in await admin.list_topics()

    await wait_until("the topic", is_listed)
    await admin.create_partitions({topic: NewPartitions(4)})

    async def has_four():
        [described] = await admin.describe_topics([topic])
        return len(described["partitions"]) == 4

    await wait_until("four partitions", has_four)
    await admin.delete_topics([topic])


@with_clients
async def test_settings(clients):
    topic, admin = await clients.topic(), await clients.admin()
    resource = ConfigResource(ConfigResourceType.TOPIC, topic, {"retention.ms": "12345"})
    [response] = await admin.alter_configs([resource])
    assert response.resources[0][0] == 0, response

    async def is_changed():
        [response] = await admin.describe_configs([ConfigResource(ConfigResourceType.TOPIC, topic)])
        return any(entry[:2] == ("retention.ms", "12345") for entry in response.resources[0][4])

    await wait_until("the new value", is_changed)


@with_clients
async def test_records_are_deleted(clients):
    topic = await clients.topic_with_records()
    partition = TopicPartition(topic, 0)
    await (await clients.admin()).delete_records({partition: RecordsToDelete(before_offset=6)})
    consumer = await clients.consumer(topic)
    assert [record.offset for record in await read(consumer, 4)] == [6, 7, 8, 9]
