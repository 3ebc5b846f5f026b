// Calls that begin on a fixed schedule, whether or not the earlier ones have ended.

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

// A call gets a key that no other call has. A write adds its key and revision to the record.
type call func(ctx context.Context, client *clientv3.Client, key string, fields record) error

var kinds = []struct {
	name                       string
	perSecondAll, perSecondOne float64
	call                       call
}{
	{"put", 5, 1, put},
	{"get", 5, 1, get()},
	{"serializable", 2, 1, get(clientv3.WithSerializable())},
	{"new-watch", 1, 1, newWatch},
	{"lock", 0.5, 0.5, lock},
}

func put(ctx context.Context, client *clientv3.Client, key string, fields record) error {
	fields["key"] = watchedPrefix + key
	reply, err := client.Put(ctx, watchedPrefix+key, "value")
	if err == nil {
		fields["revision"] = reply.Header.Revision
	}
	return err
}

func get(options ...clientv3.OpOption) call {
	return func(ctx context.Context, client *clientv3.Client, key string, _ record) error {
		_, err := client.Get(ctx, key, options...)
		return err
	}
}

func newWatch(ctx context.Context, client *clientv3.Client, key string, _ record) error {
	watcher := clientv3.NewWatcher(client)
	defer watcher.Close()
	reply, open := <-watcher.Watch(ctx, key, clientv3.WithCreatedNotify())
	if !open {
		return errors.Join(errClosed, ctx.Err())
	}
	return reply.Err()
}

// lock takes a free lock in a new session, and releases it by ending the session.
func lock(ctx context.Context, client *clientv3.Client, key string, _ record) error {
	session, err := concurrency.NewSession(client, concurrency.WithContext(ctx))
	if err != nil {
		return err
	}
	if err := concurrency.NewMutex(session, "/locks/"+key).Lock(ctx); err != nil {
		return err
	}
	return session.Close()
}

type schedule struct {
	// The end of this context cancels the calls that still wait.
	ctx context.Context
	// Each call draws one of these, in seconds. 0 means no deadline.
	deadlines []float64
	seeds     *rand.Rand
	stop      chan struct{}
	running   sync.WaitGroup
}

func duration(seconds float64) time.Duration { return time.Duration(seconds * float64(time.Second)) }

func (s *schedule) start(client *clientv3.Client, name string, perSecond float64, do call) {
	once := func(number int, deadline float64) {
		ctx, cancel := context.WithCancel(s.ctx)
		defer cancel()
		if deadline > 0 {
			ctx, cancel = context.WithTimeout(ctx, duration(deadline))
			defer cancel()
		}
		fields := record{"began": now(), "deadline": deadline}
		if err := do(ctx, client, fmt.Sprint(name, number, "-"), fields); err != nil {
			fields["error"] = err.Error()
		}
		emit("call", name, fields)
	}
	random := rand.New(rand.NewSource(s.seeds.Int63()))
	s.running.Go(func() {
		due := time.Now()
		for number := 0; ; number++ {
			deadline := s.deadlines[random.Intn(len(s.deadlines))]
			select {
			case <-s.stop:
				return
			case <-time.After(time.Until(due)):
				s.running.Go(func() { once(number, deadline) })
			}
			due = due.Add(duration(1 / perSecond))
		}
	})
}
