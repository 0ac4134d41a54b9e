// Writes or reads orders with Confluent's serializers. See test_clients.py.
//
// usage: peer.js write|read FORMAT TOPIC FRAMING JSON|COUNT...     four arguments for each topic
//        peer.js kafkajs                                           tests @kafkajs/confluent-schema-registry
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { Kafka, logLevel } = require("kafkajs");

const urls = process.env.REGISTRY_URLS.split(",");
const kafka = new Kafka({ brokers: process.env.BOOTSTRAP.split(","), logLevel: logLevel.NOTHING });
const schemaText = (name) => fs.readFileSync(`${__dirname}/schemas/${name}`, "utf8");
// The package's index also loads the libraries of three clouds.
const confluent = (name) => require(`@confluentinc/schemaregistry/dist/${name}`);

/** Returns the serializer and deserializer of a format, and conversions from and to plain JSON. */
function serde(format, framing) {
  const client = new (confluent("schemaregistry-client").SchemaRegistryClient)({ baseURLs: urls });
  const { SerdeType, HeaderSchemaIdSerializer } = confluent("serde/serde");
  const header = framing === "header" ? { schemaIdSerializer: HeaderSchemaIdSerializer } : {};
  const name = { avro: "Avro", json: "Json", protobuf: "Protobuf" }[format];
  const create = (kind, config) => new (confluent(`serde/${format}`)[name + kind])(client, SerdeType.VALUE, config);
  const deserializer = create("Deserializer", { validate: true });
  if (format !== "protobuf") {
    const serializer = create("Serializer", { ...header, useLatestVersion: true, validate: true });
    return { serializer, deserializer, fromJson: (it) => it, toJson: (it) => it };
  }
  const pb = require("@bufbuild/protobuf");
  const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
  const files = pb.fromBinary(FileDescriptorSetSchema, fs.readFileSync(`${process.env.BUILD}/generated/order.desc`));
  const order = pb.createFileRegistry(files).getMessage("shop.Order");
  const serializer = create("Serializer", { ...header, autoRegisterSchemas: true });
  serializer.registry.add(order);
  return { serializer, deserializer, fromJson: (it) => pb.fromJson(order, it), toJson: (it) => pb.toJson(order, it) };
}

async function write(format, topic, framing, json) {
  const { serializer, fromJson } = serde(format, framing);
  const headers = {};
  const value = await serializer.serialize(topic, fromJson(JSON.parse(json)), headers);
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value, headers }] });
  await producer.disconnect();
}

async function read(format, topic, framing, count) {
  const { deserializer, toJson } = serde(format, framing);
  const consumer = kafka.consumer({ groupId: `js-${topic}`, maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic, fromBeginning: true });
  const records = [];
  await new Promise((resolve) =>
    consumer.run({ eachMessage: async ({ message }) => records.push(message) === Number(count) && resolve() }),
  );
  await consumer.disconnect();
  for (const { value, headers } of records) {
    console.log(JSON.stringify(toJson(await deserializer.deserialize(topic, value, headers))));
  }
}

async function testKafkajsRegistry() {
  const { SchemaRegistry, SchemaType, COMPATIBILITY } = require("@kafkajs/confluent-schema-registry");
  const open = () => new SchemaRegistry({ host: urls[0] });
  const order = { id: 1, customer: { name: "Ann" }, items: ["tea"], labels: { a: "b" } };
  const protobuf = 'syntax = "proto3"; package kafkajs; message Note { string text = 1; }';
  const cases = [
    [{ type: SchemaType.AVRO, schema: schemaText("order.avsc") }, order],
    [{ type: SchemaType.JSON, schema: schemaText("order.json") }, order],
    [{ type: SchemaType.PROTOBUF, schema: protobuf }, { text: "hello" }],
  ];
  for (const [schema, value] of cases) {
    const subject = `kafkajs-${schema.type}`;
    const { id } = await open().register(schema, { subject, compatibility: COMPATIBILITY.FULL });
    assert.equal((await open().register(schema, { subject, compatibility: COMPATIBILITY.FULL })).id, id);
    assert.equal(await open().getLatestSchemaId(subject), id);
    assert.equal(await open().getRegistryId(subject, 1), id);
    assert.equal(await open().getRegistryIdBySchema(subject, schema), id);
    assert.ok(await open().getSchema(id));
    const decoded = await open().decode(await open().encode(id, value));
    assert.deepEqual(JSON.parse(JSON.stringify(decoded)), value);
  }
}

async function main([action, ...rest]) {
  if (action === "kafkajs") return testKafkajsRegistry();
  while (rest.length > 0) await { write, read }[action](...rest.splice(0, 4));
}

main(process.argv.slice(2)).catch((error) => {
  console.error(error);
  process.exit(1);
});
