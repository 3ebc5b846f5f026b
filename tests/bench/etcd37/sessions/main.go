// sessions COUNT SECONDS ENDPOINT...: keeps COUNT sessions with leases of SECONDS alive, each in a
// client of its own, while another client puts five times a second. It prints "ready". After a line
// on the standard input, it prints how many sessions have ended or have lost their lease.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func connect(endpoints []string) *clientv3.Client {
	return must(clientv3.New(clientv3.Config{Endpoints: endpoints}))
}

func write(client *clientv3.Client) {
	for range time.Tick(200 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		// The puts only make the members sync, and fail during a stall.
		_, _ = client.Put(ctx, "/written", "")
		cancel()
	}
}

func isLost(session *concurrency.Session) bool {
	select {
	case <-session.Done():
		return true
	default:
		return must(session.Client().TimeToLive(context.Background(), session.Lease())).TTL < 0
	}
}

func main() {
	count, seconds := must(strconv.Atoi(os.Args[1])), must(strconv.Atoi(os.Args[2]))
	endpoints := os.Args[3:]
	go write(connect(endpoints))
	var sessions []*concurrency.Session
	for range count {
		session := must(concurrency.NewSession(connect(endpoints), concurrency.WithTTL(seconds)))
		sessions = append(sessions, session)
		// This spreads the keepalives over their period, which is a third of the lease.
		time.Sleep(time.Duration(seconds) * time.Second / time.Duration(3*count))
	}
	fmt.Println("ready")
	bufio.NewScanner(os.Stdin).Scan()
	lost := 0
	for _, session := range sessions {
		if isLost(session) {
			lost++
		}
	}
	fmt.Println(lost)
}
