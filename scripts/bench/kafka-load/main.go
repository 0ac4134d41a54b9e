// Kafka-load sends one workload to any Kafka-compatible cluster and prints one line of JSON.
//
// The last argument selects a function of `commands`. A measurement prints the lines "begin" and
// "end" around its window, so that the caller can read the counters of the servers and the disk.
//
// Each producer is a separate client with its own connections, as separate application instances
// are. With -rate, latency counts from the moment at which a record was due, so a stall of the
// cluster is not hidden by a client that waits.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	brokers    = flag.String("brokers", "localhost:19092", "bootstrap servers")
	topic      = flag.String("topic", "load", "name of the topic, or prefix of the topics")
	topics     = flag.Int("topics", 1, "number of topics")
	partitions = flag.Int("partitions", 6, "partitions of each topic, which has three replicas")
	settings   = flag.String("settings", "", "settings of new topics, NAME=VALUE,NAME=VALUE")
	producers  = flag.Int("producers", 4, "number of clients")
	keyed      = flag.Bool("keyed", false, "random keys; otherwise the sticky partitioner fills batches")
	size       = flag.Int("size", 1024, "bytes per record")
	rate       = flag.Int("rate", 0, "records per second of all producers; 0 is as fast as possible")
	linger     = flag.Duration("linger", 5*time.Millisecond, "linger of the producers")
	warmUp     = flag.Duration("warm-up", 3*time.Second, "time that is not measured")
	duration   = flag.Duration("duration", 10*time.Second, "time that is measured")
	consume    = flag.Bool("consume", false, "also read the records, and report the end-to-end latency")
	records    = flag.Int("records", 1, "records that `fill` writes to each partition")
)

var epoch = time.Now()

// latencies collects the samples that end inside the measured window.
type latencies struct {
	sync.Mutex
	samples []time.Duration
}

var measuring atomic.Bool

func (l *latencies) add(value []byte) {
	if measuring.Load() {
		due := time.Duration(binary.BigEndian.Uint64(value))
		l.Lock()
		l.samples = append(l.samples, time.Since(epoch)-due)
		l.Unlock()
	}
}

func (l *latencies) report(out result, name string) int {
	l.Lock()
	defer l.Unlock()
	slices.Sort(l.samples)
	if n := len(l.samples); n > 0 {
		out[name+"P50Ms"] = round(l.samples[n/2].Seconds() * 1e3)
		out[name+"P99Ms"] = round(l.samples[n*99/100].Seconds() * 1e3)
	}
	return len(l.samples)
}

type result = map[string]any

var commands = map[string]func() result{
	"create":  timed(createTopics),
	"fill":    timed(fillTopics),
	"delete":  timed(deleteTopics),
	"measure": measure,
	"backlog": readBacklog,
}

func main() {
	flag.Parse()
	command, ok := commands[flag.Arg(0)]
	if !ok {
		log.Fatalf("unknown command %q; use create, fill, measure, backlog or delete", flag.Arg(0))
	}
	check("print the result", json.NewEncoder(os.Stdout).Encode(command()))
}

func check(action string, err error) {
	if err != nil {
		log.Fatalf("cannot %s: %v", action, err)
	}
}

func measure() result {
	var acknowledged, received latencies
	var failed atomic.Int64
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	if *consume {
		go read(ctx, *topic, &received)
	}
	for range *producers {
		go write(ctx, *topic, &acknowledged, &failed)
	}
	time.Sleep(*warmUp)
	fmt.Println("begin")
	start := time.Now()
	measuring.Store(true)
	time.Sleep(*duration)
	measuring.Store(false)
	seconds := time.Since(start).Seconds()
	fmt.Println("end")

	out := result{"failed": failed.Load()}
	written := float64(acknowledged.report(out, "ack"))
	out["recordsPerSecond"] = round(written / seconds)
	out["bytes"] = written * float64(*size)
	if *consume && *rate > 0 {
		// Records that never arrive have no latency, so an overloaded cluster could look fast.
		arrived := float64(received.report(out, "endToEnd"))
		out["rateReached"] = min(written, arrived) / seconds / float64(*rate)
	}
	return out
}

func connect(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(*brokers, ",")...),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(200 * time.Millisecond),
	}
	client, err := kgo.NewClient(append(common, options...)...)
	check("create a client", err)
	return client
}

func write(ctx context.Context, topic string, acknowledged *latencies, failed *atomic.Int64) {
	client := connect(kgo.ProducerLinger(*linger), kgo.MaxBufferedRecords((32<<20)/(*size**producers)))
	done := func(record *kgo.Record, err error) {
		if err == nil {
			acknowledged.add(record.Value)
		} else if measuring.Load() {
			failed.Add(1)
		}
	}
	var interval time.Duration
	if *rate > 0 {
		interval = time.Second * time.Duration(*producers) / time.Duration(*rate)
	}
	due := time.Since(epoch) + rand.N(interval+1)
	for ctx.Err() == nil {
		if due += interval; interval == 0 {
			due = time.Since(epoch)
		}
		time.Sleep(due - time.Since(epoch))
		record := &kgo.Record{Topic: topic, Value: make([]byte, *size)}
		binary.BigEndian.PutUint64(record.Value, uint64(due))
		if *keyed {
			record.Key = binary.BigEndian.AppendUint64(nil, rand.Uint64())
		}
		client.Produce(ctx, record, done)
	}
}

func read(ctx context.Context, topic string, received *latencies) {
	client := connect(kgo.ConsumeTopics(topic), kgo.FetchMaxWait(500*time.Millisecond))
	for ctx.Err() == nil {
		client.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			if len(record.Value) > 0 {
				received.add(record.Value)
			}
		})
	}
}

// readBacklog reads a topic from its start. It has a fixed rate, so that it leaves CPU time for the
// servers, and its own process, so that its garbage collection does not delay a measured client.
func readBacklog() result {
	ctx, stop := context.WithTimeout(context.Background(), *duration)
	defer stop()
	client := connect(kgo.ConsumeTopics(*topic))
	start, total := time.Now(), 0
	for ctx.Err() == nil {
		total += client.PollRecords(ctx, 500).NumRecords()
		time.Sleep(time.Duration(total)*time.Second/time.Duration(max(*rate, 1)) - time.Since(start))
	}
	return result{"backlogRecordsPerSecond": round(float64(total) / duration.Seconds())}
}

func round(value float64) float64 { return float64(int(value*100+0.5)) / 100 }
