// Writes or reads orders with Confluent's serializers. See test_clients.py.
//
// usage: peer write TOPIC FORMAT FRAMING JSON
//
//	peer read TOPIC FORMAT COUNT
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	"github.com/confluentinc/confluent-kafka-go/v2/kafka"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"registry/shop"
)

type customer struct {
	Name string `avro:"name" json:"name"`
}

type order struct {
	ID       int32             `avro:"id" json:"id"`
	Customer customer          `avro:"customer" json:"customer"`
	Items    []string          `avro:"items" json:"items"`
	Labels   map[string]string `avro:"labels" json:"labels"`
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

// For Avro and JSON Schema, this client would derive another schema from the struct. So it uses the
// latest version instead.
func serializer(registry schemaregistry.Client, format string) (serde.Serializer, *serde.BaseSerializer) {
	switch format {
	case "avro":
		config := avrov2.NewSerializerConfig()
		config.AutoRegisterSchemas, config.UseLatestVersion = false, true
		it := must(avrov2.NewSerializer(registry, serde.ValueSerde, config))
		return it, &it.BaseSerializer
	case "json":
		config := jsonschema.NewSerializerConfig()
		config.AutoRegisterSchemas, config.UseLatestVersion, config.EnableValidation = false, true, true
		it := must(jsonschema.NewSerializer(registry, serde.ValueSerde, config))
		return it, &it.BaseSerializer
	default:
		it := must(protobuf.NewSerializer(registry, serde.ValueSerde, protobuf.NewSerializerConfig()))
		return it, &it.BaseSerializer
	}
}

func write(registry schemaregistry.Client, topic, format, framing, text string) {
	var value any = &order{}
	switch format {
	case "protobuf":
		value = &shop.Order{}
	case "protobuf-nested":
		value = &shop.Refund_Reason{}
	}
	if message, ok := value.(proto.Message); ok {
		check(protojson.Unmarshal([]byte(text), message))
	} else {
		check(json.Unmarshal([]byte(text), value))
	}
	it, base := serializer(registry, format)
	if framing == "header" {
		base.SchemaIDSerializer = serde.HeaderSchemaIDSerializer
	}
	headers, bytes, err := it.SerializeWithHeaders(topic, value)
	check(err)
	producer := must(kafka.NewProducer(&kafka.ConfigMap{"bootstrap.servers": os.Getenv("BOOTSTRAP")}))
	defer producer.Close()
	delivered := make(chan kafka.Event, 1)
	partition := kafka.TopicPartition{Topic: &topic}
	check(producer.Produce(&kafka.Message{TopicPartition: partition, Value: bytes, Headers: headers}, delivered))
	check((<-delivered).(*kafka.Message).TopicPartition.Error)
}

func decoder(registry schemaregistry.Client, topic, format string) func(*kafka.Message) []byte {
	var it serde.Deserializer
	switch format {
	case "avro":
		it = must(avrov2.NewDeserializer(registry, serde.ValueSerde, avrov2.NewDeserializerConfig()))
	case "json":
		config := jsonschema.NewDeserializerConfig()
		config.EnableValidation = true
		it = must(jsonschema.NewDeserializer(registry, serde.ValueSerde, config))
	default:
		it = must(protobuf.NewDeserializer(registry, serde.ValueSerde, protobuf.NewDeserializerConfig()))
		return func(record *kafka.Message) []byte {
			var value shop.Order
			check(it.DeserializeWithHeadersInto(topic, record.Headers, record.Value, &value))
			return must(json.Marshal(json.RawMessage(must(protojson.Marshal(&value)))))
		}
	}
	return func(record *kafka.Message) []byte {
		var value map[string]any
		check(it.DeserializeWithHeadersInto(topic, record.Headers, record.Value, &value))
		return must(json.Marshal(value))
	}
}

func read(registry schemaregistry.Client, topic, format string, count int) {
	decode := decoder(registry, topic, format)
	consumer := must(kafka.NewConsumer(&kafka.ConfigMap{
		"bootstrap.servers":  os.Getenv("BOOTSTRAP"),
		"group.id":           topic,
		"enable.auto.commit": false,
	}))
	check(consumer.Assign([]kafka.TopicPartition{{Topic: &topic, Offset: kafka.OffsetBeginning}}))
	for count > 0 {
		record, err := consumer.ReadMessage(2 * time.Minute)
		// The client reports each lost connection, and connects again.
		if failure, ok := err.(kafka.Error); ok && !failure.IsTimeout() && !failure.IsFatal() {
			continue
		}
		check(err)
		fmt.Printf("%s\n", decode(record))
		count--
	}
}

func main() {
	registry := must(schemaregistry.NewClient(schemaregistry.NewConfig(os.Getenv("REGISTRY_URLS"))))
	if args := os.Args[1:]; args[0] == "write" {
		write(registry, args[1], args[2], args[3], args[4])
	} else {
		read(registry, args[1], args[2], must(strconv.Atoi(args[3])))
	}
}
