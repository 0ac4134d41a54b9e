// The part of @confluentinc/kafka-javascript that the tests of the registry client use, on kafkajs.
const { randomUUID } = require("node:crypto");
const kafkajs = require("kafkajs");

class Kafka {
  constructor({ kafkaJS }) {
    this.kafka = new kafkajs.Kafka({ ...kafkaJS, logLevel: kafkajs.logLevel.NOTHING });
  }

  producer({ kafkaJS: { acks, compression, ...options } }) {
    const producer = this.kafka.producer(options);
    return { ...producer, send: (request) => producer.send({ acks, compression, ...request }) };
  }

  consumer({ kafkaJS: { fromBeginning, ...options } }) {
    // In kafkajs, all members of a group must have the same subscription.
    const groupId = `${options.groupId}-${randomUUID()}`;
    // A disconnect waits for the current fetch, which takes 5 s by default.
    const consumer = this.kafka.consumer({ ...options, groupId, maxWaitTimeInMs: 100 });
    return { ...consumer, subscribe: (request) => consumer.subscribe({ fromBeginning, ...request }) };
  }
}

module.exports = { KafkaJS: { ...kafkajs, Kafka } };
