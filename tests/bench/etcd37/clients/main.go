// clients OPTIONS ENDPOINT...: uses a cluster through etcd's Go client, and prints what happens.
// tests/bench/faults/journal.py describes the records.
// The clients "go-all" have all endpoints, and "go-one" has the first.
// With the option "proxied", the first is the proxy of "go-one". A proxy for each kind of call of
// "go-all" follows.
// After a line on the standard input no call begins, and a second line cancels those that wait.
// The streams stay until the input ends.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"math/rand"
	"os"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	watchedPrefix = "/watched/"
	heldLock      = "/held"
)

var (
	forever = context.Background()
	output  sync.Mutex
)

// options come as JSON.
type options struct {
	Seed         int64
	Deadlines    []float64
	QuietWatches bool `json:"quiet_watches"`
	Proxied      bool
}

type record map[string]any

func now() float64 { return float64(time.Now().UnixMicro()) / 1e6 }

func emit(what, name string, fields record) {
	fields["what"], fields["name"], fields["at"] = what, name, now()
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(fields); err != nil {
		log.Fatal(err)
	}
}

// retry repeats a step of the set-up, which an election on a busy machine can fail.
func retry[T any](step func() (T, error)) T {
	for {
		value, err := step()
		if err == nil {
			return value
		}
		log.Print(err)
		time.Sleep(20 * time.Millisecond)
	}
}

func connect(endpoints []string) *clientv3.Client {
	// These are gRPC's defaults, but their jitter would move a reconnection by seconds.
	params := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: 20 * time.Second}
	params.Backoff.Jitter = 0
	dial := []grpc.DialOption{grpc.WithConnectParams(params)}
	return retry(func() (*clientv3.Client, error) {
		return clientv3.New(clientv3.Config{Endpoints: endpoints, DialOptions: dial})
	})
}

func atEachMember(endpoints []string, all []*clientv3.Client, one *clientv3.Client) []streams {
	var places []streams
	for i, endpoint := range endpoints {
		member := retry(func() (*clientv3.StatusResponse, error) {
			return one.Status(forever, endpoint)
		}).Header.MemberId
		places = append(places, streams{all[i], "go-all", i, member})
		if i == 0 {
			places = append(places, streams{one, "go-one", i, member})
		}
	}
	return places
}

func main() {
	var chosen options
	if err := json.Unmarshal([]byte(os.Args[1]), &chosen); err != nil {
		log.Fatal(err)
	}
	endpoints := os.Args[2:]
	ctx, cancelCalls := context.WithCancel(forever)
	calls := schedule{ctx: ctx, deadlines: chosen.Deadlines,
		seeds: rand.New(rand.NewSource(chosen.Seed)), stop: make(chan struct{})}
	one := connect(endpoints[:1])
	// Each kind of call has its own client. In a shared one, the round robin could send all puts to
	// the same member. The streams share the connections of the first kinds.
	var all []*clientv3.Client
	for i := range kinds {
		if chosen.Proxied {
			all = append(all, connect(endpoints[1+i:2+i]))
		} else {
			all = append(all, connect(endpoints))
		}
	}
	places := []streams{{all[0], "go-all", 0, 0}, {one, "go-one", 0, 0}}
	if !chosen.Proxied {
		places = atEachMember(endpoints, all, one)
	}
	firstRevision := int64(1)
	if chosen.QuietWatches {
		firstRevision = openQuietWatches(one, places)
	}
	for _, place := range places {
		place.open(firstRevision)
	}
	for i, kind := range kinds {
		calls.start(all[i], fmt.Sprint("go-all ", kind.name), kind.perSecondAll, kind.call)
		calls.start(one, fmt.Sprint("go-one ", kind.name), kind.perSecondOne, kind.call)
	}
	emit("started", "go", record{})
	lines := bufio.NewScanner(os.Stdin)
	lines.Scan()
	close(calls.stop)
	go func() {
		calls.running.Wait()
		emit("stopped", "go", record{})
	}()
	lines.Scan()
	cancelCalls()
	io.Copy(io.Discard, os.Stdin)
}
