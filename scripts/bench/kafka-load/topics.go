package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const patience = 5 * time.Minute

func timed(step func(context.Context)) func() result {
	return func() result {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		start := time.Now()
		step(ctx)
		return result{"seconds": round(time.Since(start).Seconds())}
	}
}

func topicNames() []string {
	names := []string{*topic}
	for number := 1; number < *topics; number++ {
		names = append(names, fmt.Sprintf("%s-%d", *topic, number))
	}
	return names
}

func connectAdmin() *kadm.Client {
	admin := kadm.NewClient(connect())
	admin.SetTimeoutMillis(int32(patience.Milliseconds()))
	return admin
}

// createTopics sends one request for each 5,000 partitions. Apache Kafka refuses much larger ones.
func createTopics(ctx context.Context) {
	configs := map[string]*string{}
	for setting := range strings.SplitSeq(*settings, ",") {
		if name, value, ok := strings.Cut(setting, "="); ok {
			configs[name] = &value
		}
	}
	admin := connectAdmin()
	for names := range slices.Chunk(topicNames(), max(1, 5_000 / *partitions)) {
		responses, err := admin.CreateTopics(ctx, int32(*partitions), 3, configs, names...)
		check("create the topics", err)
		check("create a topic", responses.Error())
	}
}

func deleteTopics(ctx context.Context) {
	responses, err := connectAdmin().DeleteTopics(ctx, topicNames()...)
	check("delete the topics", err)
	check("delete a topic", responses.Error())
}

// fillTopics writes to each partition, so that all logs exist and have leaders before a measurement.
func fillTopics(ctx context.Context) {
	client := connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1))
	value := make([]byte, *size)
	done := func(_ *kgo.Record, err error) { check("write a record", err) }
	names := topicNames()
	for range *records {
		for _, name := range names {
			for partition := range int32(*partitions) {
				client.Produce(ctx, &kgo.Record{Topic: name, Partition: partition, Value: value}, done)
			}
		}
	}
	check("write the records", client.Flush(ctx))
}
