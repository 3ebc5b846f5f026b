// An informer of client-go for the ConfigMaps of one namespace, whose watch is cut again and again:
// informer KUBECONFIG NAMESPACE. For each line of input it prints, as JSON, how many objects it has,
// how often its watch was cut, and how often it has read all objects.
package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log"
	"net/http"
	"os"
	"sync/atomic"

	informers "k8s.io/client-go/informers/core/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

const bytesPerWatch = 100_000

var cuts, lists atomic.Int64

type cutBody struct {
	io.ReadCloser
	left int
}

func (b *cutBody) Read(buffer []byte) (int, error) {
	if b.left == 0 {
		cuts.Add(1)
		return 0, io.ErrUnexpectedEOF
	}
	count, err := b.ReadCloser.Read(buffer[:min(len(buffer), b.left)])
	b.left -= count
	return count, err
}

type cuttingTransport struct{ http.RoundTripper }

func (t cuttingTransport) RoundTrip(request *http.Request) (*http.Response, error) {
	reply, err := t.RoundTripper.RoundTrip(request)
	query := request.URL.Query()
	if !query.Has("watch") || query.Has("sendInitialEvents") {
		lists.Add(1)
	}
	if err == nil && query.Has("watch") {
		reply.Body = &cutBody{reply.Body, bytesPerWatch}
	}
	return reply, err
}

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return cuttingTransport{next} })
	informer := informers.NewConfigMapInformer(kubernetes.NewForConfigOrDie(config), os.Args[2], 0, nil)
	go informer.RunWithContext(context.Background())
	cache.WaitForCacheSync(nil, informer.HasSynced)
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		fmt.Printf("{\"objects\":%d,\"cuts\":%d,\"lists\":%d}\n", len(informer.GetStore().ListKeys()),
			cuts.Load(), lists.Load())
	}
}
