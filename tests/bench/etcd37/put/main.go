// Puts or gets random keys with etcd's Go client for some seconds, and prints the count, the rate,
// the p99 and its own CPU as JSON. The flags mean what those of etcdd-bench do.
// Each client spreads its calls over all endpoints.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	// Far more than the distance at which a compressor looks for repetitions.
	textBytes = 32 << 20
	patience  = time.Minute
)

// makeText returns what the values are cut from. Object text has the repetitions of ObjectText in
// cmd/etcdd-bench/values.cc. Other text is random bytes, as an encrypted Secret is.
func makeText(size int, objectText bool) string {
	const wordBytes, phraseBytes, distanceMax = 8, 46, 512
	text := make([]byte, size)
	source := rand.NewChaCha8([32]byte{})
	source.Read(text) // never fails
	if objectText {
		random := rand.New(source)
		for at := distanceMax; at+phraseBytes <= size; at += phraseBytes + wordBytes {
			distance := phraseBytes + random.IntN(distanceMax-phraseBytes)
			copy(text[at:at+phraseBytes], text[at-distance:])
		}
	}
	return string(text)
}

func cpuTime() time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		log.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

func main() {
	log.SetFlags(0)
	var files transport.TLSInfo
	flag.StringVar(&files.TrustedCAFile, "cacert", "", "the authority of the servers' certificates")
	flag.StringVar(&files.CertFile, "cert", "", "the client's certificate")
	flag.StringVar(&files.KeyFile, "key", "", "the key of --cert")
	endpoints := flag.String("endpoints", "https://127.0.0.1:2379", "URLs, with commas between them")
	op := flag.String("op", "put", "put, or range: a linearizable get of a key, which must exist")
	connections := flag.Int("connections", 8, "clients; each connects to every endpoint")
	outstanding := flag.Int("outstanding", 64, "calls under way, over all clients")
	keys := flag.Uint64("keys", 100000, "key numbers 0 to this are used")
	valueSize := flag.Int("value-size", 256, "bytes of a value")
	objectText := flag.Bool("object-text", false, "values that compress as Kubernetes' objects do")
	seconds := flag.Float64("seconds", 2, "no call begins after this time")
	flag.Parse()
	if *op != "put" && *op != "range" {
		log.Fatal("--op must be put or range")
	}
	if *connections < 1 || *outstanding < 1 || *keys < 1 || *valueSize < 0 {
		log.Fatal("--connections, --outstanding and --keys must be 1 or more, --value-size 0 or more")
	}

	// The members share the machine: leave them the other cores, and collect garbage rarely.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(200)

	text := makeText(textBytes+*valueSize, *objectText)
	tlsConfig, err := files.ClientConfig()
	if err != nil {
		log.Fatal(err)
	}
	clients := make([]*clientv3.Client, *connections)
	for i := range clients {
		clients[i], err = clientv3.New(clientv3.Config{
			Endpoints: strings.Split(*endpoints, ","), TLS: tlsConfig, DialTimeout: patience})
		if err != nil {
			log.Fatal(err)
		}
	}

	call := func(client *clientv3.Client, key string) error {
		if *op == "put" {
			_, err := client.Put(context.Background(), key, text[rand.IntN(textBytes):][:*valueSize])
			return err
		}
		reply, err := client.Get(context.Background(), key)
		if err == nil && (len(reply.Kvs) != 1 || len(reply.Kvs[0].Value) != *valueSize) {
			return fmt.Errorf("%s has no value of %d bytes", key, *valueSize)
		}
		return err
	}

	duration := time.Duration(*seconds * float64(time.Second))
	time.AfterFunc(duration+patience, func() { log.Fatal("a call was not answered") })
	began, cpuBefore := time.Now(), cpuTime()
	waitsOfWorker := make([][]time.Duration, *outstanding)
	var workers sync.WaitGroup
	for i := range *outstanding {
		client := clients[i%len(clients)]
		workers.Go(func() {
			for more := true; more; more = time.Since(began) < duration {
				key := fmt.Sprintf("k%015d", rand.Uint64N(*keys))
				sent := time.Now()
				if err := call(client, key); err != nil {
					log.Fatal("a call failed: ", err)
				}
				waitsOfWorker[i] = append(waitsOfWorker[i], time.Since(sent))
			}
		})
	}
	workers.Wait()
	elapsed, cpu := time.Since(began), cpuTime()-cpuBefore
	waits := slices.Concat(waitsOfWorker...)
	slices.Sort(waits)
	count := float64(len(waits))
	fmt.Printf(`{"ops":%.0f,"rate":%.1f,"p99_us":%d,"client_cpu_us_per_op":%.1f}`+"\n", count,
		count/elapsed.Seconds(), waits[len(waits)*99/100].Microseconds(),
		float64(cpu.Microseconds())/count)
}
