// Watches whose keys do not change during the accident. Each has a stream of its own.

package main

import (
	"fmt"

	clientv3 "go.etcd.io/etcd/client/v3"
)

// No run reaches this revision.
const futureRevision = 1 << 40

// openQuietWatches opens them before and after a compaction, and returns its revision.
func openQuietWatches(client *clientv3.Client, places []streams) int64 {
	for _, s := range places {
		s.quietWatch("quiet-watch")
		// A watch for a future revision keeps progress notifications from its whole stream. In an
		// idle cluster, each watch that follows a get is of this kind.
		s.quietWatch("shared-watch").Watch(forever, "/never", clientv3.WithRev(futureRevision))
	}
	// A watch resumes at the revision at which it began, or at the next one.
	write(client, "/compacted")
	revision := retry(func() (int64, error) {
		revision := write(client, "/compacted")
		_, err := client.Compact(forever, revision)
		return revision, err
	})
	for _, s := range places {
		s.freshWatch()
	}
	return revision
}

func write(client *clientv3.Client, key string) int64 {
	return retry(func() (*clientv3.PutResponse, error) {
		return client.Put(forever, key, "")
	}).Header.Revision
}

func (s streams) ownPrefix(kind string) string {
	return fmt.Sprint("/quiet/", s.name, "/", kind, s.number, "/")
}

func (s streams) quietWatch(kind string) clientv3.Watcher {
	return s.watch(forever, s.name+" "+kind, s.ownPrefix(kind), func() (int64, int64) { return 0, 0 })
}

// freshWatch begins right after a write of its key, which it must never get.
func (s streams) freshWatch() {
	prefix := s.ownPrefix("fresh-watch")
	s.watch(forever, s.name+" fresh-watch", prefix, func() (int64, int64) {
		return 0, write(s.client, prefix)
	})
}
