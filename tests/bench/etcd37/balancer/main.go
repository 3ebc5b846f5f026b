// balancer ADDRESS MEMBER...: an HTTP load balancer that uses the ready members in turn.
// It asks /readyz every second, and drops a member after two failures in a row. It repeats no
// request, and leaves open streams alone.
package main

import (
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"
	"time"
)

const failuresMax = 2

type member struct {
	proxy    *httputil.ReverseProxy
	failures atomic.Int64
}

func (m *member) probe(address string) {
	client := http.Client{Timeout: time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	for range time.Tick(time.Second) {
		reply, err := client.Get("http://" + address + "/readyz")
		if err == nil {
			reply.Body.Close()
		}
		if err == nil && reply.StatusCode == http.StatusOK {
			m.failures.Store(0)
		} else {
			m.failures.Add(1)
		}
	}
}

func main() {
	var members []*member
	for _, address := range os.Args[2:] {
		proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
		proxy.Transport = &http.Transport{}
		proxy.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, err error) {
			w.WriteHeader(http.StatusBadGateway)
			io.WriteString(w, err.Error())
		}
		m := &member{proxy: proxy}
		members = append(members, m)
		go m.probe(address)
	}
	var turn atomic.Int64
	http.HandleFunc("/", func(w http.ResponseWriter, request *http.Request) {
		// A member may answer a watch before the proxy has read the end of the request.
		http.NewResponseController(w).EnableFullDuplex()
		for range members {
			if m := members[int(turn.Add(1))%len(members)]; m.failures.Load() < failuresMax {
				m.proxy.ServeHTTP(w, request)
				return
			}
		}
		http.Error(w, "no member is ready", http.StatusServiceUnavailable)
	})
	log.Fatal(http.ListenAndServe(os.Args[1], nil))
}
