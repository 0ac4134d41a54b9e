// Kafka-load sends one workload to any Kafka-compatible cluster and prints one line of JSON.
//
// The first argument selects a function of `commands`. A measurement prints the lines "begin" and
// "end" around its window, so that the caller can read the counters of the servers and the disk.
// Further arguments are a command that runs the producers with another client library.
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
	consumers  = flag.Int("consumers", 0, "clients that each read all records, for the end-to-end latency")
	codec      = flag.String("codec", "none", "none, gzip, snappy, lz4 or zstd")
	records    = flag.Int("records", 1, "records that `fill` writes to each partition")
)

var codecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// values returns the bytes from which producers cut their records. With a codec, these are JSON
// events, because zeros compress far better than real records.
var values = sync.OnceValue(func() (text []byte) {
	if *codec == "none" {
		return make([]byte, *size+1)
	}
	states := []string{"created", "paid", "shipped", "returned"}
	for len(text) < 8<<20 {
		text = fmt.Appendf(text, `{"order":"%016x","customer":%d,"state":%q,"amount":%d.%02d,"currency":"EUR"}`,
			rand.Uint64(), rand.N(1_000_000), states[rand.N(len(states))], rand.N(500), rand.N(100))
	}
	return text
})

// now reads the wall clock, which external producers share.
func now() time.Duration { return time.Duration(time.Now().UnixNano()) }

// age returns the time since a record was due. Its value starts with that moment.
func age(record *kgo.Record) time.Duration {
	return now() - time.Duration(binary.BigEndian.Uint64(record.Value))
}

// latencies collects the samples that end inside the measured window.
type latencies struct {
	sync.Mutex
	samples []time.Duration
}

var measuring atomic.Bool

func (l *latencies) add(latency time.Duration) {
	if measuring.Load() {
		l.Lock()
		l.samples = append(l.samples, latency)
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
	if _, ok := codecs[*codec]; !ok {
		log.Fatalf("unknown codec %q; use none, gzip, snappy, lz4 or zstd", *codec)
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
	for range *consumers {
		go read(ctx, *topic, &received)
	}
	if command := flag.Args()[1:]; len(command) > 0 {
		startExternal(ctx, command, &acknowledged, &failed)
	} else {
		for range *producers {
			go write(ctx, values(), &acknowledged, &failed)
		}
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
	if *consumers > 0 && *rate > 0 {
		// Records that never arrive have no latency, so an overloaded cluster could look fast.
		arrived := float64(received.report(out, "endToEnd")) / float64(*consumers)
		out["rateReached"] = min(written, arrived) / seconds / float64(*rate)
	}
	return out
}

func connect(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{
		kgo.SeedBrokers(strings.Split(*brokers, ",")...),
		kgo.ProducerBatchCompression(codecs[*codec]),
		kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(200 * time.Millisecond),
	}
	client, err := kgo.NewClient(append(common, options...)...)
	check("create a client", err)
	return client
}

// interval returns the time between two records of one producer.
func interval() time.Duration {
	if *rate == 0 {
		return 0
	}
	return time.Second * time.Duration(*producers) / time.Duration(*rate)
}

func write(ctx context.Context, values []byte, acknowledged *latencies, failed *atomic.Int64) {
	client := connect(kgo.ProducerLinger(*linger), kgo.MaxBufferedRecords((32<<20)/(*size**producers)))
	done := func(record *kgo.Record, err error) {
		if err == nil {
			acknowledged.add(age(record))
		} else if measuring.Load() {
			failed.Add(1)
		}
	}
	due := now() + rand.N(interval()+1)
	for ctx.Err() == nil {
		if due += interval(); *rate == 0 {
			due = now()
		} else {
			time.Sleep(due - now())
		}
		record := &kgo.Record{Topic: *topic, Value: slices.Clone(values[rand.N(len(values)-*size):][:*size])}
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
				received.add(age(record))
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
