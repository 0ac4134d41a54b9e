package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"time"
)

// startExternal runs a program of producers/ instead of `write`, and waits for its first result.
//
// The program cuts its values from its standard input. For each record, it prints the latency in
// nanoseconds as a big-endian int64, or -1 after an error. It ends when its output is closed.
func startExternal(ctx context.Context, command []string, acknowledged *latencies, failed *atomic.Int64) {
	for _, option := range []any{*brokers, *topic, *codec, linger.Milliseconds(), *producers, *size, int64(interval()), *keyed} {
		command = append(command, fmt.Sprint(option))
	}
	program := exec.CommandContext(ctx, command[0], command[1:]...)
	program.Stdin, program.Stderr = bytes.NewReader(values()), os.Stderr
	pipe, err := program.StdoutPipe()
	check("create a pipe", err)
	check("start the producers", program.Start())
	output, word := bufio.NewReaderSize(pipe, 64<<10), make([]byte, 8)
	_, err = output.Peek(1)
	check("read from the producers", err)
	go func() {
		for {
			_, err := io.ReadFull(output, word)
			if ctx.Err() != nil {
				return
			}
			check("read from the producers", err)
			if latency := time.Duration(binary.BigEndian.Uint64(word)); latency >= 0 {
				acknowledged.add(latency)
			} else if measuring.Load() {
				failed.Add(1)
			}
		}
	}()
}
