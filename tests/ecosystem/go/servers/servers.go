// Package servers runs etcdd as processes for tests: ETCDD_BINARY names the program. Any other with
// etcd's flags will do as well, which is how these tests are themselves tested.
package servers

import (
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Patience bounds every wait; the machine that runs the tests may be busy.
const Patience = 60 * time.Second

// Member is one process with a data directory and ports of its own. All is gone after the test.
type Member struct {
	Name     string
	Endpoint string // host:port of its clients
	PeerURL  string
	scheme   string
	t        testing.TB
	folder   string
	args     []string
	process  *exec.Cmd
	ended    chan struct{}
}

// Tests that run at the same time must not take the port of a member that is down for a moment. As in
// tests/e2e/harness/member.py, a test locks the byte of this file that has the port's number.
var portLocks = sync.OnceValues(func() (*os.File, error) {
	path := filepath.Join(os.TempDir(), fmt.Sprintf("etcdd-e2e-ports-%d", os.Getuid()))
	return os.OpenFile(path, os.O_WRONLY|os.O_CREATE|syscall.O_NOFOLLOW, 0o600)
})

var portsGiven sync.Map

// freeAddress has a port below those that the kernel gives to outgoing connections.
func freeAddress(t testing.TB) string {
	t.Helper()
	locks, err := portLocks()
	if err != nil {
		t.Fatal(err)
	}
	for {
		port := 10000 + rand.Int64N(22000)
		lock := syscall.Flock_t{Type: syscall.F_WRLCK, Start: port, Len: 1}
		if _, given := portsGiven.LoadOrStore(port, true); given ||
			syscall.FcntlFlock(locks.Fd(), syscall.F_SETLK, &lock) != nil {
			continue
		}
		if listener, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port)); err == nil {
			listener.Close()
			return listener.Addr().String()
		}
	}
}

func newMember(t testing.TB, name string, args ...string) *Member {
	m := &Member{Name: name, scheme: "http", t: t, folder: t.TempDir(), args: args}
	m.Endpoint, m.PeerURL = freeAddress(t), "http://"+freeAddress(t)
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := os.ReadFile(m.logPath())
			t.Logf("log of %s, its end:\n%s", m.Name, log[max(0, len(log)-3000):])
		}
		m.Kill()
	})
	return m
}

// Start runs a member of its own and waits until it serves.
func Start(t testing.TB, args ...string) *Member {
	t.Helper()
	m := newMember(t, "default", args...)
	m.Restart()
	return m
}

// StartTLS does the same with a certificate that the member makes itself.
func StartTLS(t testing.TB, args ...string) *Member {
	t.Helper()
	m := newMember(t, "default", append(args, "--auto-tls")...)
	m.scheme = "https"
	m.Restart()
	return m
}

// StartCluster runs members that know each other and waits until all serve.
func StartCluster(t testing.TB, size int, args ...string) []*Member {
	t.Helper()
	var members []*Member
	var listed []string
	for i := range size {
		m := newMember(t, fmt.Sprintf("m%d", i), args...)
		members = append(members, m)
		listed = append(listed, m.Name+"="+m.PeerURL)
	}
	for _, m := range members {
		m.args = append(m.args, "--initial-cluster", strings.Join(listed, ","))
		m.Launch()
	}
	for _, m := range members {
		m.waitHealthy()
	}
	return members
}

// Joiner is one more member of the cluster, to be launched once it was added.
func Joiner(t testing.TB, members []*Member) *Member {
	m := newMember(t, fmt.Sprintf("m%d", len(members)))
	var listed []string
	for _, each := range append(members, m) {
		listed = append(listed, each.Name+"="+each.PeerURL)
	}
	m.args = []string{"--initial-cluster", strings.Join(listed, ","), "--initial-cluster-state",
		"existing"}
	return m
}

// Endpoints of all members, for a client.
func Endpoints(members []*Member) []string {
	var endpoints []string
	for _, m := range members {
		endpoints = append(endpoints, m.Endpoint)
	}
	return endpoints
}

func (m *Member) logPath() string { return filepath.Join(m.folder, "log") }

// Launch starts the process and waits for nothing.
func (m *Member) Launch() {
	m.t.Helper()
	binary := os.Getenv("ETCDD_BINARY")
	if binary == "" {
		m.t.Fatal("ETCDD_BINARY names no program")
	}
	log, err := os.OpenFile(m.logPath(), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		m.t.Fatal(err)
	}
	defer log.Close()
	url := m.scheme + "://" + m.Endpoint
	m.process = exec.Command(binary, append([]string{"--name", m.Name, "--data-dir",
		filepath.Join(m.folder, "data"), "--listen-client-urls", url, "--advertise-client-urls", url,
		"--listen-peer-urls", m.PeerURL, "--initial-advertise-peer-urls", m.PeerURL,
		"--initial-cluster", m.Name + "=" + m.PeerURL}, m.args...)...)
	m.process.Stdout, m.process.Stderr = log, log
	// A test that is killed leaves nobody behind.
	m.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := m.process.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.ended = make(chan struct{})
	go func(process *exec.Cmd, ended chan struct{}) { process.Wait(); close(ended) }(m.process, m.ended)
}

func (m *Member) waitHealthy() {
	m.t.Helper()
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}}
	for end := time.Now().Add(Patience); time.Now().Before(end); {
		if reply, err := client.Get(m.scheme + "://" + m.Endpoint + "/health"); err == nil {
			reply.Body.Close()
			if reply.StatusCode == http.StatusOK {
				return
			}
		}
		select {
		case <-m.ended:
			m.t.Fatalf("%s ended instead of serving", m.Name)
		case <-time.After(10 * time.Millisecond):
		}
	}
	m.t.Fatalf("%s is not healthy within %v", m.Name, Patience)
}

// Kill is a crash of the process. It may be dead already.
func (m *Member) Kill() {
	if m.process != nil {
		m.process.Process.Kill()
		<-m.ended
	}
}

// Pause stops the process where it is: its connections stay open and say nothing.
func (m *Member) Pause() { m.process.Process.Signal(syscall.SIGSTOP) }

// Resume ends a pause.
func (m *Member) Resume() { m.process.Process.Signal(syscall.SIGCONT) }

// Restart runs the member on its data, and waits until it serves.
func (m *Member) Restart() {
	m.t.Helper()
	m.Launch()
	m.waitHealthy()
}
