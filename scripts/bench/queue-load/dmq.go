package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
)

const dmqQueue = "/api/v1/queues/bench"

// dmqWorker uses the REST API of a broker.
type dmqWorker struct {
	*connection
	job   string
	lease string
}

func createDMQ(address string) (string, error) {
	conn, err := dial(address)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	var queue struct {
		BrokerID int `json:"brokerId"`
	}
	err = (&dmqWorker{connection: conn}).call("PUT", dmqQueue, "{}", &queue)
	return strconv.Itoa(queue.BrokerID), err
}

func connectDMQ(address, body string) (worker, error) {
	conn, err := dial(address)
	return &dmqWorker{connection: conn, job: `{"body":"` + body + `"}`}, err
}

// call sends a request and parses the response.
func (d *dmqWorker) call(method, path, body string, result any) error {
	d.add("%s %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
		method, path, len(body), body)
	if err := d.send(); err != nil {
		return err
	}
	response, err := http.ReadResponse(d.reader, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s %s: %s: %.300s", method, path, response.Status, text)
	}
	return json.Unmarshal(text, result)
}

func (d *dmqWorker) enqueue(count int) error {
	jobs := strings.Repeat(d.job+",", count)
	var results []struct{ Problem json.RawMessage }
	if err := d.call("POST", dmqQueue+"/jobs", `{"jobs":[`+jobs[:len(jobs)-1]+"]}", &results); err != nil {
		return err
	}
	for _, result := range results {
		if result.Problem != nil {
			return fmt.Errorf("a job was refused: %s", result.Problem)
		}
	}
	return nil
}

func (d *dmqWorker) take(count int) (int, error) {
	var taken struct {
		Lease string
		Jobs  []struct{}
	}
	err := d.call("POST", dmqQueue+"/take", fmt.Sprintf(`{"maxJobs":%d,"maxWaitMs":500}`, count), &taken)
	d.lease = taken.Lease
	return len(taken.Jobs), err
}

func (d *dmqWorker) acknowledge() error {
	var result struct{}
	return d.call("POST", dmqQueue+"/ack", fmt.Sprintf(`{"lease":%q}`, d.lease), &result)
}
