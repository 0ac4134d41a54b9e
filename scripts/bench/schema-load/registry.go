package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// reads uses plain connections, because net/http's client would take most of the CPU time.
func reads() {
	all := brokers()
	var ids []int
	for n := range 100 {
		ids = append(ids, must(register(all[0].URL, fmt.Sprint("s", n), schemaOf(fmt.Sprint("R", n), 0, 2000))))
	}
	duration := choose(10*time.Second, time.Second)
	end := time.Now().Add(duration)
	var count atomic.Int64
	var clients sync.WaitGroup
	for n := range 64 {
		clients.Go(func() {
			host := strings.TrimPrefix(all[n%len(all)].URL, "http://")
			connection := must(net.Dial("tcp", host))
			reader := bufio.NewReader(connection)
			for next := n; time.Now().Before(end); next++ {
				must(fmt.Fprintf(connection, "GET /schemas/ids/%d HTTP/1.1\r\nHost: %s\r\n\r\n", ids[next%len(ids)], host))
				response := must(http.ReadResponse(reader, nil))
				if size := must(io.Copy(io.Discard, response.Body)); response.StatusCode != http.StatusOK || size < 2000 {
					log.Fatalf("a read returned %s with %d bytes", response.Status, size)
				}
				count.Add(1)
			}
		})
	}
	clients.Wait()
	report("reads of 2 KB by id, per second", float64(count.Load())/duration.Seconds(), ">=", 20000)
}

func registrations() {
	all := brokers()
	var times []float64
	for n := range choose(2000, 20) {
		begun := time.Now()
		must(register(all[n%len(all)].URL, fmt.Sprint("s", n/10), schemaOf(fmt.Sprint("R", n/10), n, 2000)))
		times = append(times, time.Since(begun).Seconds()*1000)
	}
	fmt.Printf("median registration: %.1f ms\n", percentile(times, 0.5))
	report("registration of 2 KB, p99 in ms", percentile(times, 0.99), "<=", 20)
}

// foreignRegistry serves a registry with ten versions in each subject, in pages as Confluent's does.
func foreignRegistry(versions int) string {
	routes := http.NewServeMux()
	for path, body := range map[string]string{
		"/contexts": `["."]`, "/config": `{"compatibilityLevel":"BACKWARD"}`, "/mode": `{"mode":"READWRITE"}`,
		"/subjects/{subject}/versions": `[1,2,3,4,5,6,7,8,9,10]`,
	} {
		routes.HandleFunc(path, func(out http.ResponseWriter, _ *http.Request) { io.WriteString(out, body) })
	}
	routes.HandleFunc("/", func(out http.ResponseWriter, _ *http.Request) {
		http.Error(out, `{"error_code":40401,"message":"not found"}`, http.StatusNotFound)
	})
	routes.HandleFunc("/subjects", func(out http.ResponseWriter, request *http.Request) {
		writePage(out, request, versions/10, versions, func(n int) string { return fmt.Sprintf(`"s%d"`, n) })
	})
	routes.HandleFunc("/schemas", func(out http.ResponseWriter, request *http.Request) {
		writePage(out, request, versions, 1000, func(n int) string {
			schema := schemaOf(fmt.Sprint("R", n/10), n, 5000)
			return fmt.Sprintf(`{"subject":"s%d","version":%d,"id":%d,"schema":%q}`, n/10, n%10+1, n+100, schema)
		})
	})
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go http.Serve(listener, routes)
	return "http://" + listener.Addr().String()
}

func writePage(out io.Writer, request *http.Request, total, sizeMax int, item func(int) string) {
	offset, limit := 0, -1
	fmt.Sscan(request.FormValue("offset"), &offset)
	fmt.Sscan(request.FormValue("limit"), &limit)
	if limit < 0 || limit > sizeMax {
		limit = sizeMax
	}
	var items []string
	for n := offset; n < min(offset+limit, total); n++ {
		items = append(items, item(n))
	}
	fmt.Fprintf(out, "[%s]", strings.Join(items, ","))
}

func failover() {
	versions := choose(20000, 200)
	source, begun := foreignRegistry(versions), time.Now()
	dmq("schema", "import", source)
	report(fmt.Sprintf("import of %d versions of 5 KB, in s", versions), time.Since(begun).Seconds(), "<=", 60)
	check(call("GET", fmt.Sprint(brokers()[0].URL, "/schemas/ids/", versions+99), nil, nil))

	var pauses []float64
	failedReads := 0
	for round := range choose(5, 1) {
		pause, failed := killOwner(round)
		pauses, failedReads = append(pauses, pause), failedReads+failed
	}
	fmt.Printf("longest time between two registrations, for each kill: %.0f ms\n", pauses)
	report("writes resume after the owner is killed, at most, in ms", percentile(pauses, 1), "<=", 1000)
	report("failed reads of cached ids", float64(failedReads), "<=", 0)
}

// killOwner returns the longest time without a registration in ms, and the number of failed reads.
// Its clients use a broker that stays alive.
func killOwner(round int) (pause float64, failedReads int) {
	var topic struct{ Partitions []struct{ Leader int } }
	check(json.Unmarshal(dmq("topic", "describe", "__schema_registry", "-o", "json"), &topic))
	var url string
	for _, broker := range brokers() {
		if broker.ID != topic.Partitions[0].Leader {
			url = broker.URL
		}
	}
	check(call("GET", url+"/schemas/ids/100", nil, nil))
	var done atomic.Bool
	var clients sync.WaitGroup
	clients.Go(func() {
		for ; !done.Load(); time.Sleep(5 * time.Millisecond) {
			if call("GET", url+"/schemas/ids/100", nil, nil) != nil {
				failedReads++
			}
		}
	})
	clients.Go(func() {
		for n, last := 0, time.Now(); !done.Load(); time.Sleep(5 * time.Millisecond) {
			name := fmt.Sprintf("K%d_%d", round, n)
			if _, err := register(url, name, schemaOf(name, 0, 200)); err == nil {
				n, pause, last = n+1, max(pause, time.Since(last).Seconds()*1000), time.Now()
			} else {
				pause = max(pause, time.Since(last).Seconds()*1000)
			}
		}
	})
	kill := exec.Command("scripts/compat/clients/kill-leader.py", "__schema_registry", "0")
	kill.Env = append(kill.Environ(), "CLUSTER_DIR="+*dir+"/data")
	if output, err := kill.CombinedOutput(); err != nil {
		log.Fatalf("%s%v", output, err)
	}
	done.Store(true)
	clients.Wait()
	return pause, failedReads
}
