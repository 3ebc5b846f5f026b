// Calls that begin on a fixed schedule, whether or not the earlier ones have ended.

package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const callTimeout = 5 * time.Second

// A call gets a key that no other call has. It returns the revision of a watched write, or 0.
type call func(ctx context.Context, client *clientv3.Client, key string) (int64, error)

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

func put(ctx context.Context, client *clientv3.Client, key string) (int64, error) {
	reply, err := client.Put(ctx, watchedPrefix+key, "value")
	if err != nil {
		return 0, err
	}
	return reply.Header.Revision, nil
}

func get(options ...clientv3.OpOption) call {
	return func(ctx context.Context, client *clientv3.Client, key string) (int64, error) {
		_, err := client.Get(ctx, key, options...)
		return 0, err
	}
}

func newWatch(ctx context.Context, client *clientv3.Client, key string) (int64, error) {
	watcher := clientv3.NewWatcher(client)
	defer watcher.Close()
	reply, open := <-watcher.Watch(ctx, key, clientv3.WithCreatedNotify())
	if !open {
		return 0, errors.Join(errClosed, ctx.Err())
	}
	return 0, reply.Err()
}

// lock takes a free lock in a new session, and releases it by ending the session.
func lock(ctx context.Context, client *clientv3.Client, key string) (int64, error) {
	session, err := concurrency.NewSession(client, concurrency.WithContext(ctx))
	if err != nil {
		return 0, err
	}
	if err := concurrency.NewMutex(session, "/locks/"+key).Lock(ctx); err != nil {
		return 0, err
	}
	return 0, session.Close()
}

type schedule struct {
	stop    chan struct{}
	running sync.WaitGroup
}

func (s *schedule) start(client *clientv3.Client, name string, perSecond float64, do call) {
	once := func(number int) {
		ctx, cancel := context.WithTimeout(forever, callTimeout)
		defer cancel()
		fields := record{"began": now()}
		if revision, err := do(ctx, client, fmt.Sprint(name, number)); err != nil {
			fields["error"] = err.Error()
		} else {
			fields["revision"] = revision
		}
		emit("call", name, fields)
	}
	s.running.Go(func() {
		due := time.Now()
		for number := 0; ; number++ {
			select {
			case <-s.stop:
				return
			case <-time.After(time.Until(due)):
				s.running.Go(func() { once(number) })
			}
			due = due.Add(time.Duration(float64(time.Second) / perSecond))
		}
	})
}
