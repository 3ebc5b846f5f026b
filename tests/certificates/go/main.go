// Shows odd certificates to Go's crypto/tls, as etcd uses it, and to etcdd's TLS (verdicts.cc), and
// compares the verdicts and the users' names. See ../README.md.
package main

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"maps"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

type verdict struct {
	taken bool
	text  string // the common name, or the reason
}

func (v verdict) String() string {
	if v.taken {
		return fmt.Sprintf("takes it as %q", v.text)
	}
	return fmt.Sprintf("refuses it: %q", v.text)
}

// The two judges, and the socket on which both meet whoever shows the certificates.
type court struct {
	folder   string
	listener *net.UnixListener
	own      tls.Certificate // of a judge that accepts
	process  *exec.Cmd
	commands io.WriteCloser
	answers  *bufio.Scanner
	log      bytes.Buffer
}

func pemOf(label string, blocks ...[]byte) (all []byte) {
	for _, block := range blocks {
		all = append(all, pem.EncodeToMemory(&pem.Block{Type: label, Bytes: block})...)
	}
	return all
}

func (c *court) write(name string, content []byte) {
	check(os.WriteFile(filepath.Join(c.folder, name), content, 0o600))
}

func openCourt(folder, program string, ring *keyRing) *court {
	c := &court{folder: folder, process: exec.Command(program, folder)}
	key, template := ring.cheap[0], &x509.Certificate{SerialNumber: big.NewInt(1)}
	own, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	check(err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	check(err)
	c.own = tls.Certificate{Certificate: [][]byte{own}, PrivateKey: key}
	c.write("own.pem", append(pemOf("CERTIFICATE", own), pemOf("PRIVATE KEY", secret)...))
	c.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(folder, "socket")})
	check(err)
	c.commands, err = c.process.StdinPipe()
	check(err)
	output, err := c.process.StdoutPipe()
	check(err)
	c.answers, c.process.Stderr = bufio.NewScanner(output), &c.log
	check(c.process.Start())
	return c
}

// Shows the certificates of the case to the next who connects. Returns when that one hangs up.
func (c *court) show(t testCase) {
	check(c.listener.SetDeadline(time.Now().Add(time.Minute)))
	connection, err := c.listener.Accept()
	check(err)
	defer connection.Close()
	config := &tls.Config{MaxVersion: t.version, InsecureSkipVerify: true, SessionTicketsDisabled: true,
		GetCertificate:       func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return &t.shown, nil },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &t.shown, nil }}
	side := tls.Server
	if t.host == "" {
		side = tls.Client
	}
	io.Copy(io.Discard, side(connection, config))
}

func (c *court) askGo(t testCase) verdict {
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pemOf("CERTIFICATE", t.trusted...))
	connection, err := net.Dial("unix", c.listener.Addr().String())
	check(err)
	done := make(chan bool)
	go func() { c.show(t); close(done) }()
	defer func() { connection.Close(); <-done }()
	config := &tls.Config{RootCAs: pool, ServerName: t.host, CurvePreferences: []tls.CurveID{tls.X25519,
		tls.CurveP256, tls.CurveP384, tls.CurveP521}}
	side := tls.Client
	if t.host == "" {
		config.ClientCAs, config.ClientAuth = pool, tls.RequireAndVerifyClientCert
		config.Certificates, side = []tls.Certificate{c.own}, tls.Server
	}
	secure := side(connection, config)
	if err := secure.Handshake(); err != nil {
		return verdict{false, err.Error()}
	}
	return verdict{true, secure.ConnectionState().VerifiedChains[0][0].Subject.CommonName}
}

func (c *court) answer() string {
	if !c.answers.Scan() {
		panic(fmt.Sprint("etcdd's side has ended: ", c.process.Wait(), "\n", c.log.String()))
	}
	return c.answers.Text()
}

func (c *court) askEtcdd(t testCase) verdict {
	c.write("trusted.pem", pemOf("CERTIFICATE", t.trusted...))
	if t.host == "" {
		fmt.Fprintln(c.commands, "accept")
	} else {
		fmt.Fprintln(c.commands, "dial", t.host)
	}
	c.show(t)
	word, digits, _ := strings.Cut(c.answer(), " ")
	return verdict{word == "taken", unhex(digits)}
}

// Why etcdd refuses what Go takes, if docs/reference/compatibility.md lists it; else "".
func (c *court) listedDifference(t testCase) string {
	c.write("shown.pem", pemOf("CERTIFICATE", t.shown.Certificate...))
	fmt.Fprintln(c.commands, "decode")
	if c.answer() == "no" {
		return "OpenSSL cannot decode it"
	}
	leaf, err := x509.ParseCertificate(t.shown.Certificate[0])
	check(err)
	var key struct {
		Algorithm asn1.RawValue
		Bits      asn1.BitString
	}
	if _, err := asn1.Unmarshal(leaf.RawSubjectPublicKeyInfo, &key); err == nil && key.Bits.BitLength%8 != 0 {
		return "the key does not fill its last byte"
	}
	return ""
}

type tally struct{ taken, refused int }

// Returns whether all is well.
func compare(c *court, ring *keyRing, seed, first, count uint64) bool {
	tallies, listed, total, differing := map[theme]tally{}, map[string]int{}, tally{}, 0
	for number := first; number < first+count; number++ {
		t := newCase(ring, seed, number)
		theirs, ours := c.askGo(t), c.askEtcdd(t)
		if count == 1 {
			fmt.Printf("Go %v\netcdd %v\ntrusted:\n%sshown:\n%s", theirs, ours,
				pemOf("CERTIFICATE", t.trusted...), pemOf("CERTIFICATE", t.shown.Certificate...))
		}
		why, counts := "", tallies[t.theme]
		if theirs.taken && !ours.taken {
			why = c.listedDifference(t)
		}
		switch {
		case theirs.taken && ours == theirs:
			counts.taken++
			total.taken++
		case !theirs.taken && !ours.taken:
			counts.refused++
			total.refused++
		case why != "":
			listed[why]++
		default:
			differing++
			fmt.Printf("-seed %d -first %d -count 1 (%s, host %q, %s)\n  Go %v\n  etcdd %v\n", seed, number,
				t.theme, t.host, tls.VersionName(t.version), theirs, ours)
		}
		tallies[t.theme] = counts
	}
	well := differing == 0
	for _, theme := range slices.Sorted(maps.Keys(tallies)) {
		counts := tallies[theme]
		fmt.Printf("%-12s both take %5d, both refuse %5d\n", theme, counts.taken, counts.refused)
		if all := counts.taken + counts.refused; all >= 100 && min(counts.taken, counts.refused) < all/10 {
			fmt.Println("  too one-sided to show anything")
			well = false
		}
	}
	for _, why := range slices.Sorted(maps.Keys(listed)) {
		fmt.Printf("listed difference: %s: %d\n", why, listed[why])
	}
	fmt.Printf("%d cases: both take %d, both refuse %d, %d differ and are not listed\n", count, total.taken,
		total.refused, differing)
	return well
}

func run() bool {
	program := flag.String("verdicts", "", "the program certificate_verdicts")
	seed := flag.Uint64("seed", 1, "of all cases")
	first := flag.Uint64("first", 0, "number of the first case")
	count := flag.Uint64("count", 2000, "cases; with 1 the certificates are printed")
	flag.Parse()
	folder, err := os.MkdirTemp("", "etcdd-certificates-")
	check(err)
	defer os.RemoveAll(folder)
	ring := newKeyRing()
	c := openCourt(folder, *program, ring)
	well := compare(c, ring, *seed, *first, *count)
	c.commands.Close()
	check(c.process.Wait())
	return well
}

func main() {
	if !run() {
		os.Exit(1)
	}
}
