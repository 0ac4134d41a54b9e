// Measures a schema registry. ../schemas.sh describes the parts.
package main

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

var (
	dir       = flag.String("dir", "", "directory of a cluster of our-cluster.sh")
	bootstrap = flag.String("bootstrap", "", "its Kafka addresses")
	quick     = flag.Bool("quick", false, "check the benchmark, not the speed")
	missed    = false
	client    = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: 30 * time.Second}
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func choose[T any](full, short T) T {
	if *quick {
		return short
	}
	return full
}

type process struct {
	Role string
	ID   int
	URL  string
	Pid  int
}

func brokers() []process {
	var cluster struct{ Members []process }
	check(json.Unmarshal(must(os.ReadFile(filepath.Join(*dir, "data", "cluster.json"))), &cluster))
	return slices.DeleteFunc(cluster.Members, func(it process) bool { return it.Role != "broker" })
}

// call sends a request to the registry, and decodes the response into result unless that is nil.
func call(method, url string, body, result any) error {
	var content io.Reader
	if body != nil {
		content = bytes.NewReader(must(json.Marshal(body)))
	}
	response, err := client.Do(must(http.NewRequest(method, url, content)))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s %s %v", method, url, response.Status, text, err)
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(text, result)
}

func register(url, subject, schema string) (int, error) {
	var version struct{ ID int }
	err := call("POST", url+"/subjects/"+subject+"/versions", map[string]string{"schema": schema}, &version)
	return version.ID, err
}

// schemaOf returns an Avro record of about size bytes. Versions differ in one optional field.
func schemaOf(name string, version, size int) string {
	var text strings.Builder
	fmt.Fprintf(&text, `{"type":"record","name":%q,"fields":[{"name":"v%d","type":"int","default":0}`, name, version)
	for field := 0; text.Len() < size; field++ {
		fmt.Fprintf(&text, `,{"name":"field%d","type":["null","string"],"doc":"Column %[1]d.","default":null}`, field)
	}
	return text.String() + "]}"
}

func percentile(values []float64, share float64) float64 {
	sorted := slices.Sorted(slices.Values(values))
	return sorted[min(int(share*float64(len(sorted))), len(sorted)-1)]
}

// report prints a result. relation is ">=" or "<=".
func report(name string, value float64, relation string, limit float64) {
	verdict := "ok"
	if (relation == ">=" && value < limit) || (relation == "<=" && value > limit) {
		verdict, missed = "MISSED", true
	}
	fmt.Printf("%-56s %10.1f   %s %g %s\n", name, value, relation, limit, verdict)
}

func main() {
	flag.Parse()
	parts := map[string]func(){"reads": reads, "register": registrations, "produce": produce, "failover": failover}
	part, ok := parts[flag.Arg(0)]
	if !ok {
		log.Fatalf("unknown part %q", flag.Arg(0))
	}
	must(register(brokers()[0].URL, "first", `"string"`))
	part()
	if missed && !*quick {
		os.Exit(1)
	}
}
