package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
	"go.etcd.io/etcd/tests/v3/robustness/traffic"
	"go.uber.org/zap"
	"golang.org/x/time/rate"
)

// How long the clients may take to begin or to finish on a cluster without faults.
const patience = time.Minute

var traffics = map[string]traffic.Traffic{
	"etcd-put":                 traffic.EtcdPut,
	"etcd-delete":              traffic.EtcdDelete,
	"etcd-put-delete-lease":    traffic.EtcdPutDeleteLease,
	"kubernetes":               traffic.Kubernetes,
	"kubernetes-create-delete": traffic.KubernetesCreateDelete,
}

// record sends traffic until standard input ends, and saves what the clients saw in the folder.
// It prints a line when the traffic has begun. It also saves the history if the end fails.
func record(folder, name string, compacts bool, endpoints []string) error {
	kind, known := traffics[name]
	if !known {
		return fmt.Errorf("unknown traffic %q", name)
	}
	saved, err := report.NewTestReport(zap.NewNop(), folder, nil,
		&report.TrafficDetail{ExpectUniqueRevision: kind.ExpectUniqueRevision()})
	if err != nil {
		return err
	}
	r := recording{endpoints: endpoints, stop: make(chan struct{}),
		clients: client.NewSet(identity.NewIDProvider(), time.Now())}
	// etcd's first request is repeated without a limit.
	noAnswer := time.AfterFunc(patience, func() { log.Fatal("the first read has no answer") })
	if err := r.start(restartingCompactor{kind}, compacts); err != nil {
		return err
	}
	noAnswer.Stop()
	lastRevision, watched := make(chan int64, 1), make(chan error, 1)
	go func() {
		watched <- client.CollectClusterWatchEvents(context.Background(),
			client.CollectClusterWatchEventsParam{Lg: zap.NewNop(), Endpoints: endpoints,
				MaxRevisionChan: lastRevision, ClientSet: r.clients})
	}()
	fmt.Println("started")
	_, inputErr := io.Copy(io.Discard, os.Stdin)

	err = r.finish(lastRevision, watched)
	saved.SetClientReports(r.clients.Reports())
	return errors.Join(inputErr, err, saved.SaveEtcdData())
}

type recording struct {
	endpoints []string
	clients   *client.ClientSet
	stop      chan struct{}
	running   sync.WaitGroup
}

func (r *recording) start(kind traffic.Traffic, compacts bool) error {
	ctx, quiet := context.Background(), zap.NewNop()
	if err := traffic.CheckEmptyDatabaseAtStart(ctx, quiet, r.endpoints, r.clients); err != nil {
		return err
	}
	load := traffic.KeyValueMedium
	// With the profile's burst, a short history would end before the limit applies.
	limiter := rate.NewLimiter(rate.Limit(load.MaximalQPS), int(load.MaximalQPS))
	keys, objects := traffic.NewKeyStore(10, "key"), traffic.NewKubernetesStorage()
	nonUnique := traffic.NewConcurrencyLimiter(load.MaxNonUniqueRequestConcurrency)
	err := errors.Join(
		traffic.SimulateKeyValueTraffic(ctx, &r.running, &load, r.endpoints, r.clients, kind,
			traffic.RunTrafficLoopParam{QPSLimiter: limiter, IDs: r.clients.IdentityProvider(),
				LeaseIDStorage: identity.NewLeaseIDStorage(), KeyStore: keys, Storage: objects,
				NonUniqueRequestConcurrencyLimiter: nonUnique, Finish: r.stop}),
		traffic.SimulateWatchTraffic(ctx, &r.running, &traffic.WatchDefault, r.endpoints, r.clients,
			kind, traffic.RunWatchLoopParam{Config: traffic.WatchDefault, QPSLimiter: limiter,
				KeyStore: keys, Storage: objects, Finish: r.stop, Logger: quiet}))
	if err != nil || !compacts {
		return err
	}
	return traffic.SimulateCompactionTraffic(ctx, &r.running, &traffic.CompactionDefault,
		r.endpoints, r.clients, kind,
		traffic.RunCompactLoopParam{Period: traffic.CompactionDefault.Period, Finish: r.stop})
}

// finish stops the traffic. The checker needs a last write that succeeds, and the watcher of each
// endpoint must receive that write.
func (r *recording) finish(lastRevision chan<- int64, watched <-chan error) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	close(r.stop)
	stopped := make(chan struct{})
	go func() {
		r.running.Wait()
		close(stopped)
	}()
	select {
	case <-stopped:
	case <-ctx.Done():
		return errors.New("a request of the traffic has no answer")
	}
	revision, err := r.writeLast(ctx)
	if err != nil {
		return fmt.Errorf("the last write: %w", err)
	}
	lastRevision <- revision
	select {
	case err := <-watched:
		return err
	case <-ctx.Done():
		return fmt.Errorf("a watcher has not received revision %d", revision)
	}
}

func (r *recording) writeLast(ctx context.Context) (int64, error) {
	writer, err := r.clients.NewClient(r.endpoints)
	if err != nil {
		return 0, err
	}
	for attempt := 0; ; attempt++ {
		reply, err := writer.Put(ctx, "last", strconv.Itoa(attempt))
		if err == nil {
			return reply.Header.Revision, nil
		}
		if ctx.Err() != nil {
			return 0, err
		}
		time.Sleep(traffic.RequestTimeout)
	}
}

// restartingCompactor starts etcd's compaction loop again after one known panic. The loop draws a
// revision between its last compaction and the revision in a reply to Status. That range is empty
// if the member lags, which Status allows.
type restartingCompactor struct{ traffic.Traffic }

func (t restartingCompactor) RunCompactLoop(ctx context.Context, c *client.RecordingClient,
	param traffic.RunCompactLoopParam) {
	defer func() {
		if cause := recover(); cause == "invalid argument to Int63n" {
			t.RunCompactLoop(ctx, c, param)
		} else if cause != nil {
			panic(cause)
		}
	}()
	t.Traffic.RunCompactLoop(ctx, c, param)
}
