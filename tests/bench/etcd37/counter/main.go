// counter ENDPOINTS PREFIX [USER PASSWORD]: writes with etcd's Go client until its input ends.
// Each call is a transaction that puts a key of its own, so the key's version counts how often the
// call took effect. It prints one JSON line for each call, and repeats no call itself.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
)

const pause = 20 * time.Millisecond

// One writer for each: below the members' request timeout, above it, and none.
var deadlines = []time.Duration{2 * time.Second, 34 * time.Second, 0}

type call struct {
	Writer   int    `json:"writer"`
	Key      string `json:"key"`
	Attempts int    `json:"attempts"`
	Error    string `json:"error"`
}

type callKey struct{}

// countAttempts runs inside the library's retry loop.
func countAttempts(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn,
	invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	if record, ok := ctx.Value(callKey{}).(*call); ok && strings.HasSuffix(method, "/Txn") {
		record.Attempts++
	}
	return invoke(ctx, method, request, reply, conn, options...)
}

func write(ctx context.Context, client *clientv3.Client, record *call) {
	if deadline := deadlines[record.Writer]; deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, deadline)
		defer cancel()
	}
	ctx = context.WithValue(ctx, callKey{}, record)
	if _, err := client.Txn(ctx).Then(clientv3.OpPut(record.Key, "")).Commit(); err != nil {
		record.Error = err.Error()
	}
}

func main() {
	if len(os.Args) != 3 && len(os.Args) != 5 {
		log.Fatal("usage: counter ENDPOINTS PREFIX [USER PASSWORD]")
	}
	config := clientv3.Config{
		Endpoints:   strings.Split(os.Args[1], ","),
		DialTimeout: time.Minute,
		DialOptions: []grpc.DialOption{grpc.WithChainUnaryInterceptor(countAttempts)},
	}
	if len(os.Args) == 5 {
		config.Username, config.Password = os.Args[3], os.Args[4]
	}
	client, err := clientv3.New(config)
	if err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	var writers sync.WaitGroup
	for writer := range deadlines {
		writers.Go(func() {
			for number := 0; ctx.Err() == nil; number++ {
				record := call{Writer: writer, Key: fmt.Sprintf("%s/%d/%d", os.Args[2], writer, number)}
				write(ctx, client, &record)
				if err := json.NewEncoder(os.Stdout).Encode(record); err != nil {
					log.Fatal(err)
				}
				time.Sleep(pause)
			}
		})
	}
	io.Copy(io.Discard, os.Stdin)
	stop()
	writers.Wait()
}
