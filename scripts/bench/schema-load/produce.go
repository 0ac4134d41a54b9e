package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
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

// produceOnce returns records per second, and the brokers' CPU time per record in µs.
func produceOnce(mode string, round int) (rate, cost float64) {
	topic := fmt.Sprint(mode, round)
	args := []string{"topic", "create", topic, "--partitions", "64"}
	if mode != "off" {
		args = append(args, "-c", "confluent.value.schema.validation=true", "-c", "schema.validation.mode="+mode)
	}
	dmq(args...)
	value := order(must(register(brokers()[0].URL, topic+"-value", orderSchema)))
	checkMode(topic, mode, value)
	if !*quick {
		// The disk would otherwise still write and free the records of the previous round.
		time.Sleep(time.Second)
		syscall.Sync()
	}

	var count atomic.Int64
	var clients sync.WaitGroup
	begun, before := time.Now(), brokerSeconds()
	for range 8 {
		clients.Go(func() {
			client := producer(topic)
			defer client.Close()
			for key := uint64(0); key < choose[uint64](15000, 500); key++ {
				record := &kgo.Record{Key: binary.BigEndian.AppendUint64(nil, key), Value: value}
				client.Produce(context.Background(), record, func(_ *kgo.Record, err error) { check(err); count.Add(1) })
			}
			check(client.Flush(context.Background()))
		})
	}
	clients.Wait()
	records := float64(count.Load())
	return records / time.Since(begun).Seconds(), (brokerSeconds() - before) * 1e6 / records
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

func produce() {
	modes := []string{"off", "id", "payload"}
	rates, costs, shares := map[string][]float64{}, map[string][]float64{}, map[string][]float64{}
	produceOnce("off", -1)
	for round := range choose(24, 1) {
		for n := range modes {
			mode := modes[(n+round)%len(modes)]
			rate, cost := produceOnce(mode, round)
			rates[mode], costs[mode] = append(rates[mode], rate), append(costs[mode], cost)
			dmq("topic", "delete", fmt.Sprint(mode, round), "--purge")
		}
		for _, mode := range modes {
			shares[mode] = append(shares[mode], 100*rates[mode][round]/rates["off"][round])
		}
	}
	for _, mode := range modes {
		fmt.Printf("%-8s %7.0f records/s, %.2f µs of the brokers per record (medians); quartiles %.0f to %.0f %% of `off`\n",
			mode, percentile(rates[mode], 0.5), percentile(costs[mode], 0.5),
			percentile(shares[mode], 0.25), percentile(shares[mode], 0.75))
	}
	report("produce rate with `id`, median in % of `off`", percentile(shares["id"], 0.5), ">=", 95)
	report("produce rate with `payload`, median in % of `off`", percentile(shares["payload"], 0.5), ">=", 70)
}
