// @ts-check
/** Examples for clients in several languages. */

/** @param {string} kafka @param {string} host @returns {Record<string, string>} */
export const clients = (kafka, host) => ({
  Python: `from kafka import KafkaProducer

producer = KafkaProducer(bootstrap_servers="${kafka}", acks="all")
print(producer.send("orders", b"hello").get())`,
  Java: `var settings = Map.<String, Object>of("bootstrap.servers", "${kafka}");
try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
    System.out.println(producer.send(new ProducerRecord<>("orders", "hello")).get());
}`,
  Go: `client, err := kgo.NewClient(kgo.SeedBrokers("${kafka}"))
if err != nil {
    log.Fatal(err)
}
record := &kgo.Record{Topic: "orders", Value: []byte("hello")}
fmt.Println(client.ProduceSync(context.Background(), record).First())`,
  JavaScript: `const producer = new Kafka({ brokers: ["${kafka}"] }).producer();
await producer.connect();
console.log(await producer.send({ topic: "orders", messages: [{ value: "hello" }] }));`,
  kcat: `echo hello | kcat -b ${kafka} -t orders -P
kcat -b ${kafka} -t orders -C`,
  curl: `curl -s ${host}/api/v1/topics/orders/records \\
     -d '{"records": [{"key": "user-1", "value": {"item": "book", "total": 12.50}}]}'`,
});
