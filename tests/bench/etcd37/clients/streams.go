// Watches, a session and a wait for a lock, which last for the whole run.

package main

import (
	"context"
	"errors"
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

const (
	sessionSeconds = 10
	// A waiter's lease outlasts the run, so that only its watch and its calls decide.
	waiterSeconds = 3600
)

var (
	errClosed    = errors.New("the channel was closed")
	errElsewhere = errors.New("the stream is not at the wanted member and revision")
)

// streams begin at a chosen member. Otherwise chance would decide whether an accident hits them.
type streams struct {
	client *clientv3.Client
	name   string
	number int
	member uint64 // 0 behind a proxy, which chooses the member itself
}

func (s streams) isAt(member uint64) bool { return s.member == 0 || s.member == member }

func (s streams) open(firstRevision int64) {
	from := func() (int64, int64) { return firstRevision, 0 }
	s.watch(clientv3.WithRequireLeader(forever), s.name+" leader-watch", watchedPrefix, from)
	// The waiter's watch joins this stream.
	s.client.Watcher = s.watch(forever, s.name+" watch", watchedPrefix, from)
	s.keepSession(s.name + " session")
	s.waitForLock(s.name + " waiter")
}

// watch opens a new stream. Before each try, prepare returns the start revision, and the revision
// that the member must have when it creates the watch. Each may be 0.
func (s streams) watch(ctx context.Context, name, prefix string,
	prepare func() (start, current int64)) clientv3.Watcher {
	var replies clientv3.WatchChan
	watcher := retry(func() (clientv3.Watcher, error) {
		start, current := prepare()
		watcher := clientv3.NewWatcher(s.client)
		replies = watcher.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(start),
			clientv3.WithCreatedNotify())
		reply := <-replies
		if !reply.Created || !s.isAt(reply.Header.MemberId) ||
			current != 0 && reply.Header.Revision != current {
			watcher.Close()
			return nil, errElsewhere
		}
		emit("watch", name, record{"stream": s.number, "prefix": prefix, "after": current})
		return watcher, nil
	})
	go func() {
		end := errClosed
		for reply := range replies {
			for _, event := range reply.Events {
				emit("event", name, record{"stream": s.number, "revision": event.Kv.ModRevision})
			}
			if reply.Err() != nil {
				end = reply.Err()
			}
		}
		emit("end", name, record{"stream": s.number, "error": end.Error()})
	}()
	return watcher
}

func (s streams) newSession(seconds int) *concurrency.Session {
	return retry(func() (*concurrency.Session, error) {
		return concurrency.NewSession(s.client, concurrency.WithTTL(seconds))
	})
}

func (s streams) keepSession(name string) {
	probe := retry(func() (*clientv3.LeaseGrantResponse, error) {
		return s.client.Grant(forever, waiterSeconds)
	})
	// All keepalives of a lessor share the stream of its first one.
	s.client.Lease = retry(func() (clientv3.Lease, error) {
		lessor := clientv3.NewLease(s.client)
		replies, err := lessor.KeepAlive(forever, probe.ID)
		if err == nil {
			if reply := <-replies; reply != nil && s.isAt(reply.MemberId) {
				return lessor, nil
			}
		}
		lessor.Close()
		return nil, errElsewhere
	})
	session := s.newSession(sessionSeconds)
	emit("session", name, record{"stream": s.number, "lease": session.Lease()})
	go func() {
		<-session.Done()
		emit("end", name, record{"stream": s.number, "error": "the session ended"})
	}()
}

func (s streams) waitForLock(name string) {
	lock := fmt.Sprint(heldLock, "/", name, s.number)
	holder := lock + "/holder"
	retry(func() (*clientv3.PutResponse, error) { return s.client.Put(forever, holder, "") })
	mutex := concurrency.NewMutex(s.newSession(waiterSeconds), lock)
	emit("waiter", name, record{"stream": s.number, "holder": holder})
	go func() {
		if err := mutex.Lock(forever); err != nil {
			emit("end", name, record{"stream": s.number, "error": err.Error()})
		} else {
			emit("locked", name, record{"stream": s.number})
		}
	}()
}
