// Starts the image with Testcontainers, prints its address, and stops it at the end of the input.

const { KafkaContainer } = require('@testcontainers/kafka');

new KafkaContainer('dmq:8.0.0').start().then(async (kafka) => {
  process.stdin.on('end', () => kafka.stop()).resume();
  // Version 12.2 of the module waits only for its own script, with any image.
  for await (const text of await kafka.logs()) {
    if (text.includes('Kafka Server started')) break;
  }
  console.log(`${kafka.getHost()}:${kafka.getMappedPort(9093)}`);
});
