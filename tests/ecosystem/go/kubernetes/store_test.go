package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	official "go.etcd.io/etcd/client/v3/kubernetes"
	"go.uber.org/zap"

	"etcdd/tests/ecosystem/servers"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func settings(members []*servers.Member) clientv3.Config {
	return clientv3.Config{Endpoints: servers.Endpoints(members), Logger: zap.NewNop(),
		DialTimeout: 20 * time.Second, DialKeepAliveTime: 30 * time.Second,
		DialKeepAliveTimeout: 10 * time.Second}
}

func connect(t *testing.T, members ...*servers.Member) *store {
	t.Helper()
	client, err := clientv3.New(settings(members))
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return &store{client: client}
}

func patient(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 2*servers.Patience)
	t.Cleanup(cancel)
	return ctx
}

// cache is what an API server answers most reads from: a list, and then what a watch says.
type cache struct {
	mu       sync.Mutex
	objects  map[string]string
	revision int64 // All changes up to here are in: those of one revision come together.
	progress int64 // No event up to here may come any more.
	err      error
}

// follow begins at the revision of the list. Each event must fit what the cache knows.
func (c *cache) follow(ctx context.Context, s *store, kind string) error {
	listed, revision, err := s.list(ctx, kind, 100)
	if err != nil {
		return err
	}
	c.objects, c.revision, c.progress = map[string]string{}, revision, revision
	for _, kv := range listed {
		c.objects[string(kv.Key)] = string(kv.Value)
	}
	go func() {
		// A member without a leader ends the watch; the next one goes on where that one ended.
		for ctx.Err() == nil {
			c.watch(ctx, s, kind)
			time.Sleep(20 * time.Millisecond)
		}
	}()
	return nil
}

func (c *cache) watch(ctx context.Context, s *store, kind string) {
	for reply := range s.client.Watch(clientv3.WithRequireLeader(ctx), prefix+kind, clientv3.WithPrefix(),
		clientv3.WithRev(c.revision+1), clientv3.WithPrevKV(), clientv3.WithProgressNotify()) {
		c.mu.Lock()
		if err := reply.Err(); err != nil && !errors.Is(err, rpctypes.ErrNoLeader) {
			c.err = err
		}
		for _, event := range reply.Events {
			c.apply(event)
		}
		// That of an answer with events may be ahead of events to come.
		if reply.IsProgressNotify() {
			c.revision = max(c.revision, reply.Header.Revision)
			c.progress = c.revision
		}
		c.mu.Unlock()
	}
}

func (c *cache) apply(event *clientv3.Event) {
	key := string(event.Kv.Key)
	before, known := c.objects[key]
	if event.Kv.ModRevision < c.revision || event.Kv.ModRevision <= c.progress {
		c.err = fmt.Errorf("%s: revision %d after %d, progress %d", key, event.Kv.ModRevision, c.revision,
			c.progress)
	}
	c.revision = event.Kv.ModRevision
	if known == event.IsCreate() || known && (event.PrevKv == nil || string(event.PrevKv.Value) != before) {
		c.err = fmt.Errorf("%s was %q, but the event says %v", key, before, event)
	}
	if event.Type == clientv3.EventTypeDelete {
		delete(c.objects, key)
	} else {
		c.objects[key] = string(event.Kv.Value)
	}
}

// at waits until all changes up to the revision are in, asking for progress as API servers do.
func (c *cache) at(t *testing.T, ctx context.Context, s *store, revision int64) map[string]string {
	t.Helper()
	for {
		c.mu.Lock()
		have, err, objects := c.revision, c.err, maps.Clone(c.objects)
		c.mu.Unlock()
		must(t, err)
		if have >= revision {
			return objects
		}
		must(t, ctx.Err())
		err = s.client.RequestProgress(clientv3.WithRequireLeader(ctx))
		if !errors.Is(rpctypes.Error(err), rpctypes.ErrNoLeader) {
			must(t, err)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// Several API servers write the same objects and watch them while something disturbs the members. In
// the end each update counts once, the lists are whole, and each cache is the store.
func controllers(t *testing.T, members []*servers.Member, disturb func()) {
	const objects, servants, updates = 250, 4, 100
	ctx := patient(t)
	first := connect(t, members...)
	for i := range objects {
		_, err := first.create(ctx, fmt.Sprintf("pods/p%03d", i), "0", 0)
		must(t, err)
	}
	if _, err := first.create(ctx, "pods/p000", "0", 0); !errors.Is(err, errExists) {
		t.Fatalf("have %v", err)
	}
	caches := make([]*cache, servants)
	stores := make([]*store, servants)
	var group sync.WaitGroup
	var done, unknown atomic.Int64
	for worker := range servants {
		s := connect(t, members...)
		stores[worker], caches[worker] = s, &cache{}
		must(t, caches[worker].follow(ctx, s, "pods/"))
		group.Go(func() {
			for i := range updates {
				key := fmt.Sprintf("pods/p%03d", i%10)
				_, err := s.update(ctx, key, nil, func(value string) string {
					have, _ := strconv.Atoi(value)
					return strconv.Itoa(have + 1)
				})
				if err == nil {
					done.Add(1)
				} else { // Whether it happened nobody knows.
					unknown.Add(1)
				}
			}
		})
	}
	disturb()
	group.Wait()
	// The caches see nothing of this; that they are up to date they learn by progress alone. (A watch
	// that was resumed behind the last revision has no progress before there is another one.)
	_, err := first.create(ctx, "nodes/n", "", 0)
	must(t, err)
	listed, revision, err := first.list(ctx, "pods/", 17)
	must(t, err)
	total := 0
	for _, kv := range listed {
		have, _ := strconv.Atoi(string(kv.Value))
		total += have
	}
	if surplus := int64(total) - done.Load(); surplus < 0 || surplus > unknown.Load() {
		t.Fatalf("%d updates are in, %d were acknowledged, %d are unknown", total, done.Load(), unknown.Load())
	}
	for worker, c := range caches {
		have := c.at(t, ctx, stores[worker], revision)
		if len(have) != len(listed) {
			t.Fatalf("cache %d has %d objects of %d", worker, len(have), len(listed))
		}
		for _, kv := range listed {
			if have[string(kv.Key)] != string(kv.Value) {
				t.Fatalf("%s: cache %d has %s, the store %s", kv.Key, worker, have[string(kv.Key)], kv.Value)
			}
		}
	}
}

func TestControllers(t *testing.T) {
	controllers(t, []*servers.Member{servers.Start(t)}, func() {})
}

func TestControllersWhileMembersDie(t *testing.T) {
	members := servers.StartCluster(t, 3)
	controllers(t, members, func() {
		for _, m := range members {
			m.Kill()
			time.Sleep(time.Second)
			m.Restart()
		}
	})
}

func TestObjects(t *testing.T) {
	s, ctx := connect(t, servers.Start(t)), patient(t)
	created, err := s.create(ctx, "pods/a", "1", 0)
	must(t, err)
	// What a caller remembers may be old: the store says what is there now.
	old := &mvccpb.KeyValue{Value: []byte("old"), ModRevision: created - 1}
	updated, err := s.update(ctx, "pods/a", old, func(value string) string { return value + "2" })
	must(t, err)
	if string(updated.Value) != "12" {
		t.Fatalf("have %s", updated.Value)
	}
	if err := s.remove(ctx, "pods/a", created); !errors.Is(err, errConflict) {
		t.Fatalf("have %v", err)
	}
	must(t, s.remove(ctx, "pods/a", updated.ModRevision))
	if _, err := s.update(ctx, "pods/a", updated, func(v string) string { return v }); !errors.Is(err, errNotFound) {
		t.Fatalf("have %v", err)
	}
	// Events share a lease.
	for i := range 20 {
		_, err := s.create(ctx, fmt.Sprintf("events/%d", i), "", time.Hour)
		must(t, err)
	}
	leases, err := s.client.Leases(ctx)
	must(t, err)
	if len(leases.Leases) != 1 {
		t.Fatalf("%d leases", len(leases.Leases))
	}
	lease, err := s.client.TimeToLive(ctx, leases.Leases[0].ID, clientv3.WithAttachedKeys())
	must(t, err)
	if len(lease.Keys) != 20 {
		t.Fatalf("%d keys", len(lease.Keys))
	}
}

// A list that takes longer than compaction allows is told so; a new one works.
func TestCompaction(t *testing.T) {
	m := servers.Start(t)
	s, ctx := connect(t, m), patient(t)
	one, two := &compactor{client: s.client}, &compactor{client: connect(t, m).client}
	turns := 0
	for i := range 5 {
		_, err := s.create(ctx, fmt.Sprintf("pods/%d", i), "", 0)
		must(t, err)
		for _, each := range []*compactor{one, two} {
			mine, err := each.round(ctx)
			must(t, err)
			if mine {
				turns++
			}
		}
	}
	if turns != 5 {
		t.Fatalf("%d compactions in 5 rounds", turns)
	}
	_, err := s.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(2))
	if !errors.Is(err, rpctypes.ErrCompacted) {
		t.Fatalf("have %v", err)
	}
	reply := <-s.client.Watch(ctx, prefix, clientv3.WithPrefix(), clientv3.WithRev(2))
	if !errors.Is(reply.Err(), rpctypes.ErrCompacted) {
		t.Fatalf("have %v", reply.Err())
	}
	listed, _, err := s.list(ctx, "pods/", 2)
	must(t, err)
	if len(listed) != 5 {
		t.Fatalf("%d objects", len(listed))
	}
}

// What an API server wants to know of etcd before it relies on a feature, and its health check.
func TestFeatures(t *testing.T) {
	m := servers.Start(t)
	s, ctx := connect(t, m), patient(t)
	state, err := s.client.Status(ctx, m.Endpoint)
	must(t, err)
	var major, minor, patch int
	if _, err := fmt.Sscanf(state.Version, "%d.%d.%d", &major, &minor, &patch); err != nil {
		t.Fatalf("version %q: %v", state.Version, err)
	}
	// From here on an answer to RequestProgress is never ahead of the events.
	if major*10000+minor*100+patch < 30508 {
		t.Fatalf("progress of watches is not reliable in %s", state.Version)
	}
	_, err = s.client.Get(ctx, prefix+"health")
	must(t, err)
}

// The interface that the client offers to Kubernetes.
func TestOfficialInterface(t *testing.T) {
	client, err := official.New(settings([]*servers.Member{servers.Start(t)}))
	must(t, err)
	defer client.Close()
	ctx, k := patient(t), client.Kubernetes
	for i := range 5 {
		reply, err := k.OptimisticPut(ctx, fmt.Sprintf("k%d", i), []byte("v"), 0, official.PutOptions{})
		must(t, err)
		if !reply.Succeeded {
			t.Fatal(reply)
		}
	}
	exists, err := k.OptimisticPut(ctx, "k0", []byte("w"), 0, official.PutOptions{GetOnFailure: true})
	must(t, err)
	if exists.Succeeded || string(exists.KV.Value) != "v" {
		t.Fatal(exists)
	}
	listed, err := k.List(ctx, "k", official.ListOptions{Limit: 2, Continue: "k1\x00"})
	must(t, err)
	if len(listed.Kvs) != 2 || string(listed.Kvs[0].Key) != "k2" || listed.Count != 3 {
		t.Fatal(listed)
	}
	deleted, err := k.OptimisticDelete(ctx, "k0", exists.KV.ModRevision, official.DeleteOptions{})
	must(t, err)
	count, err := k.Count(ctx, "k", official.CountOptions{})
	must(t, err)
	if !deleted.Succeeded || count != 4 {
		t.Fatal(deleted, count)
	}
	old, err := k.Get(ctx, "k0", official.GetOptions{Revision: exists.KV.ModRevision})
	must(t, err)
	if string(old.KV.Value) != "v" {
		t.Fatal(old)
	}
}
