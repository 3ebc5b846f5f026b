package main

// One case: authorities, a leaf below them, what is trusted and what is shown. Each case has a theme
// in which it is often odd. It is seldom odd elsewhere, so that one fault does not hide the others.

import (
	"crypto"
	"crypto/tls"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
	"unicode/utf16"
)

type theme string

const (
	times       theme = "times"
	names       theme = "names"
	versions    theme = "versions"
	keys        theme = "keys"
	uses        theme = "uses"
	hosts       theme = "hosts"
	constraints theme = "constraints"
	policies    theme = "policies"
	extensions  theme = "extensions"
	chains      theme = "chains"
	encoding    theme = "encoding"
)

var themes = []theme{times, names, versions, keys, uses, hosts, constraints, constraints, constraints,
	policies, policies, extensions, chains, encoding}

type testCase struct {
	theme   theme
	host    string // empty: the leaf is a client's
	version uint16 // of TLS
	trusted [][]byte
	shown   tls.Certificate
}

type generator struct {
	*rand.Rand
	ring     *keyRing
	theme    theme
	nameKind byte
}

func pick[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) chance(p float64) bool { return g.Float64() < p }

func (g *generator) odd(in theme) bool {
	if in == g.theme {
		return g.chance(0.45)
	}
	return g.chance(0.005)
}

// For what is mostly refused.
func (g *generator) rare(in theme) bool { return g.odd(in) && g.chance(0.3) }

// Nothing is within half an hour of now, so a seed has the same verdicts on each day.
func (g *generator) time(direction int) *node {
	if !g.odd(times) {
		return text(0x18, time.Now().UTC().AddDate(direction, 0, 0).Format("20060102150405Z"))
	}
	if g.chance(0.1) {
		direction = -direction
	}
	if g.chance(0.15) {
		return pick(g, text(0x17, pick(g, "500101000000Z", "491231235959Z", "680229000000Z", "690101000000Z",
			"000229000000Z", "490229000000Z", "490101240000Z", "200101000060Z", "200101000000",
			"200101000000+0000", "490101000000-0000", "200101000000+2459", "490101000000+2500",
			"490101000000+0060", "4901010000+01", "200001000000Z", "never")),
			text(0x18, pick(g, "00000101000000Z", "99991231235959Z", "21000229000000Z", "24000229000000Z",
				"299901010000Z", "29990101000000.5Z", "20200101000000,0Z", "200101000000Z")))
	}
	offset := pick(g, 0, 0, 60, -60, 330, -1, 14*60, -23*60)
	at := time.Now().Add(time.Duration(direction) * pick(g, 40*time.Minute, 5*time.Hour, 9000*time.Hour)).
		In(time.FixedZone("", 60*offset))
	return pick(g, text(0x17, at.Format("060102150405Z0700")), text(0x17, at.Format("0601021504Z0700")),
		text(0x18, at.Format("20060102150405Z0700")))
}

func (g *generator) attribute(id, word string) *node {
	if !g.odd(names) {
		return sequence(oid(id), text(0x0c, word))
	}
	tag := pick[byte](g, 0x0c, 0x0c, 0x13, 0x14, 0x14, 0x16, 0x1e, 0x1e)
	if g.chance(0.4) {
		word += pick(g, "\x00", "\x00x", " ", "*&", "@", "_", "é", "€", "\xe9", "\ufffe", "\ufdd0", "😀", "\xed\xa0\x80")
	} else if g.chance(0.15) {
		tag, word = pick[byte](g, 0x12, 0x12, 0x1a, 0x1c, 0x04, tag), pick(g, "1 23", "", "\x00\x00\x00a")
	}
	if tag == 0x1e {
		var wide []byte
		for _, unit := range utf16.Encode([]rune(word)) {
			wide = append(wide, byte(unit>>8), byte(unit))
		}
		word = string(wide)
	}
	return sequence(oid(id), text(tag, word))
}

func (g *generator) name(word string) *node {
	const commonName = "550403"
	name := sequence(group(0x31, g.attribute(commonName, word)))
	if !g.odd(names) {
		return name
	}
	other := g.attribute(pick(g, commonName, commonName, "55040a", "55040300", "2a864886f70d010901"), "root")
	own := name.children[0].children[0]
	return pick(g, sequence(group(0x31, own), group(0x31, other)), sequence(group(0x31, other), group(0x31, own)),
		sequence(group(0x31, own, other)), sequence(group(0x31, other, own)),
		sequence(group(0x31), group(0x31, own), group(0x31)), sequence(group(0x31, other)), sequence())
}

type party struct {
	name *node
	key  crypto.Signer
}

func (g *generator) certificate(subject, signer party, isAuthority bool, host *node) []byte {
	version, serial := group(0xa0, integer("02")), integer(fmt.Sprintf("01%08x", g.Uint32()))
	var issuerID, subjectID, list *node
	if g.odd(versions) {
		version = pick(g, nil, group(0xa0, integer(pick(g, "00", "01", "01", "02", "02", "03", "ff"))))
	}
	if g.rare(versions) {
		serial = integer(pick(g, "00", "0080", "80", "ff", "0001", "", "7f"+fmt.Sprintf("%060x", 1)))
	}
	if g.odd(versions) {
		issuerID, subjectID = pick(g, nil, text(0x81, "\x00a")), pick(g, nil, text(0x82, "\x00b"))
	}
	if all := g.extensions(isAuthority, host); len(all) > 0 || g.odd(versions) {
		list = group(0xa3, sequence(all...))
	}
	issuer := signer.name
	if g.rare(names) && g.chance(0.3) {
		issuer = g.name(pick(g, "authority 0", "Authority 0", "authority  0"))
	}
	algorithm, sign := g.signature(signer.key)
	body := sequence(version, serial, algorithm, issuer, sequence(g.time(-1), g.time(1)), subject.name,
		g.publicKey(subject.key), issuerID, subjectID, list).clone()
	if g.odd(encoding) {
		g.damage(body)
	}
	signature := sign(body.encode())
	whole := sequence(body, algorithm, bits(signature))
	if !g.rare(encoding) {
		return whole.encode()
	}
	switch g.IntN(6) { // outside of what is signed
	case 0:
		pick(g, whole, whole.children[1], whole.children[2]).length = pick(g, padded, indefinite)
	case 1:
		algorithm.children = append(algorithm.children, null())
	case 2:
		whole.children[2] = shifted(signature)
	case 3:
		whole.children = append(whole.children, null())
	case 4:
		return append(whole.encode(), 0)
	case 5:
		g.damage(whole.children[2])
	}
	return whole.encode()
}

func newCase(ring *keyRing, seed, number uint64) testCase {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, number)), ring: ring}
	g.theme = pick(g, themes...)
	g.nameKind = pick[byte](g, emailName, dnsName, uriName, addressName)
	c := testCase{theme: g.theme, version: pick[uint16](g, tls.VersionTLS12, tls.VersionTLS13, tls.VersionTLS13)}
	depth := pick(g, 1, 2, 2, 3)
	if g.theme == policies || g.theme == chains {
		depth += g.IntN(3)
	}
	var authorities []party
	var shown [][]byte
	for level := range depth {
		next := party{g.name(fmt.Sprint("authority ", level)), g.key(true)}
		if level > 0 && (g.rare(policies) || g.rare(chains)) {
			next.name = authorities[level-1].name // a new key under the old name
		}
		authorities = append(authorities, next)
		made := g.certificate(next, authorities[max(level-1, 0)], true, nil)
		if level == 0 || g.rare(chains) {
			c.trusted = append(c.trusted, made)
		}
		if level > 0 && !g.rare(chains) || level == 0 && g.chance(0.1) {
			shown = slices.Insert(shown, 0, made)
		}
	}
	// Renewed certificates, authorities that sign each other, strangers with a known name.
	for g.odd(chains) || g.odd(chains) || g.rare(keys) {
		subject := pick(g, authorities...)
		if g.chance(0.3) || g.theme == keys {
			subject.key = g.key(true)
		}
		made := g.certificate(subject, pick(g, authorities...), true, nil)
		if g.chance(0.25) {
			c.trusted = slices.Insert(c.trusted, g.IntN(len(c.trusted)+1), made)
		} else {
			shown = slices.Insert(shown, g.IntN(len(shown)+1), made)
		}
	}
	// About as many useless signers as Go tries.
	if g.rare(chains) && g.chance(0.1) {
		stranger := party{authorities[depth-1].name, g.ring.cheap[1]}
		g.theme = ""
		for made := g.certificate(stranger, stranger, false, nil); len(shown) < 96+g.IntN(12); {
			shown = slices.Insert(shown, 0, slices.Clone(made))
			made[len(made)-1]++
		}
	}
	var host *node
	if g.theme == hosts || g.chance(0.3) {
		c.host, host = g.hostAndName()
	}
	leaf, signer := party{g.name("user"), g.key(false)}, authorities[depth-1]
	if g.rare(chains) {
		signer = pick(g, leaf, pick(g, authorities...))
	}
	made := g.certificate(leaf, signer, g.rare(chains), host)
	if g.rare(chains) {
		c.trusted = append(c.trusted, made)
	}
	c.shown = tls.Certificate{Certificate: slices.Insert(shown, 0, made), PrivateKey: leaf.key}
	return c
}
