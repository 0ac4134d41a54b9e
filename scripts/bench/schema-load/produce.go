package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	orderLines  = 20
	orderSchema = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},
		{"name":"note","type":["null","string"]},
		{"name":"lines","type":{"type":"array","items":{"type":"record","name":"Line","fields":[
			{"name":"article","type":"string"},{"name":"count","type":"int"},{"name":"price","type":"double"},
			{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["PIECE","BOX"]}}]}}}]}`
)

func dmq(args ...string) []byte {
	command := exec.Command(os.Getenv("DMQ"), append(args, "--services", *dir+"/services.json")...)
	var messages strings.Builder
	command.Stderr = &messages
	output, err := command.Output()
	if err != nil {
		log.Fatalf("dmq %s: %s%v", args, messages.String(), err)
	}
	return output
}

// order returns a framed record of about 1 KiB with 82 values.
func order(id int) []byte {
	text := func(to []byte, text string) []byte { return append(binary.AppendVarint(to, int64(len(text))), text...) }
	value := binary.BigEndian.AppendUint32([]byte{0}, uint32(id))
	value = binary.AppendVarint(value, 123456789012)
	value = text(binary.AppendVarint(value, 1), strings.Repeat("Leave at the door. ", 16))
	value = binary.AppendVarint(value, orderLines)
	for line := range orderLines {
		value = binary.AppendVarint(text(value, fmt.Sprintf("Green tea, article %05d", line)), 300)
		value = binary.AppendVarint(binary.LittleEndian.AppendUint64(value, 0x4033e66666666666), 1)
	}
	return append(value, 0)
}

func producer(topic string) *kgo.Client {
	return must(kgo.NewClient(kgo.SeedBrokers(strings.Split(*bootstrap, ",")...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MaxBufferedRecords(4000)))
}

// brokerSeconds returns the CPU time of all brokers.
func brokerSeconds() (seconds float64) {
	for _, broker := range brokers() {
		var user, system float64
		fields := strings.Fields(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/stat", broker.Pid)))))
		must(fmt.Sscan(fields[13]+" "+fields[14], &user, &system))
		seconds += (user + system) / 100
	}
	return seconds
}

// load is a topic with one mode of validation, and its connected clients.
type load struct {
	mode, topic string
	value       []byte
	clients     []*kgo.Client
	// The sums of all bursts: records, their duration, and the CPU time of the brokers.
	records, seconds, brokerSeconds float64
}

func newLoad(mode string, round int) *load {
	topic := fmt.Sprint(mode, round)
	args := []string{"topic", "create", topic, "--partitions", "64"}
	if mode != "off" {
		args = append(args, "-c", "confluent.value.schema.validation=true", "-c", "schema.validation.mode="+mode)
	}
	dmq(args...)
	it := &load{mode: mode, topic: topic, value: order(must(register(brokers()[0].URL, topic+"-value", orderSchema)))}
	checkMode(topic, mode, it.value)
	for range 8 {
		it.clients = append(it.clients, producer(topic))
	}
	// The first burst opens the connections and the logs.
	it.burst()
	it.records, it.seconds, it.brokerSeconds = 0, 0, 0
	return it
}

func (it *load) burst() {
	var clients sync.WaitGroup
	records := choose[uint64](4000, 250)
	before, begun := brokerSeconds(), time.Now()
	for _, client := range it.clients {
		clients.Go(func() {
			for key := range records {
				record := &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, key), Value: it.value}
				client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err) })
			}
			check(client.Flush(context.Background()))
		})
	}
	clients.Wait()
	it.seconds += time.Since(begun).Seconds()
	it.brokerSeconds += brokerSeconds() - before
	it.records += float64(records) * float64(len(it.clients))
}

func (it *load) close() {
	for _, client := range it.clients {
		client.Close()
	}
	dmq("topic", "delete", it.topic, "--purge")
}

// checkMode proves that the topic validates as much as its mode says.
func checkMode(topic, mode string, value []byte) {
	client := producer(topic)
	defer client.Close()
	refuses := func(value []byte) bool {
		return errors.Is(client.ProduceSync(context.Background(), &kgo.Record{Value: value}).FirstErr(), kerr.InvalidRecord)
	}
	if refuses([]byte("text")) != (mode != "off") || refuses(value[:100]) != (mode == "payload") {
		log.Fatalf("topic %s does not validate with mode %s", topic, mode)
	}
}

// produce alternates short bursts in random order, because the rate of a disk changes by far more
// within seconds than validation costs. Each round has new topics, and counts as one sample.
func produce() {
	modes := []string{"off", "id", "payload"}
	rates, costs, shares := map[string][]float64{}, map[string][]float64{}, map[string][]float64{}
	for round := range choose(20, 2) {
		var loads []*load
		for _, index := range rand.Perm(len(modes)) {
			loads = append(loads, newLoad(modes[index], round))
		}
		syscall.Sync()
		for range choose(8, 1) {
			for _, index := range rand.Perm(len(loads)) {
				loads[index].burst()
			}
		}
		for _, it := range loads {
			rates[it.mode] = append(rates[it.mode], it.records/it.seconds)
			costs[it.mode] = append(costs[it.mode], it.brokerSeconds*1e6/it.records)
			it.close()
		}
		for _, mode := range modes {
			shares[mode] = append(shares[mode], 100*rates[mode][round]/rates["off"][round])
		}
	}
	means := map[string]float64{}
	for _, mode := range modes {
		mean, standardError := geometricMean(shares[mode])
		means[mode] = mean
		fmt.Printf("%-8s %7.0f records/s, %.2f µs of the brokers per record (medians); %.1f ± %.1f %% of `off`\n",
			mode, percentile(rates[mode], 0.5), percentile(costs[mode], 0.5), mean, 2*standardError)
	}
	report("produce rate with `id`, mean in % of `off`", means["id"], ">=", 95)
	report("produce rate with `payload`, mean in % of `off`", means["payload"], ">=", 70)
}

func geometricMean(values []float64) (mean, standardError float64) {
	var sum, squares float64
	count := float64(len(values))
	for _, value := range values {
		sum += math.Log(value)
	}
	for _, value := range values {
		squares += math.Pow(math.Log(value)-sum/count, 2)
	}
	mean = math.Exp(sum / count)
	return mean, mean * math.Sqrt(squares/(count-1)/count)
}
