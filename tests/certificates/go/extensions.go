package main

import (
	"net/netip"
	"slices"
	"strings"
)

const (
	emailName   = 0x81
	dnsName     = 0x82
	uriName     = 0x86
	addressName = 0x87
)

func (g *generator) domain() string {
	name := pick(g, "a.test", "a.test", "b.a.test", "c.b.a.test", "ba.test", "b-a.test", "b.test",
		"A.Test", "test")
	if g.chance(0.1) {
		name = pick(g, "*.", "*", ".", "_x.", "-x.", "x.*.") + name
	}
	if g.chance(0.05) {
		name = pick(g, "", ".", "*", name+".", "10.0.0.1", g.misspell(name, ". \x00\x80%@]:"))
	}
	return name
}

func (g *generator) mailbox() string {
	local := pick(g, "a", "a", "b", "A", `"a"`, `\a`, `"\a"`, `"a@b"`, "a.b", `""`)
	if g.chance(0.1) {
		local = g.misspell(local, "\"\\. \t\n\r\x00\x7f@(,+")
	}
	return local + "@" + g.domain()
}

func (g *generator) uri() string {
	host := g.domain()
	if g.chance(0.2) {
		host = pick(g, "", "10.0.0.1", "010.0.0.1", "[::1]", "[10.0.0.1]", "[::ffff:10.0.0.1]",
			"[fe80::1%25e]", "[fe80::1%25]", "[::1%25a%2e%2E]", "[::1%25%20]", "[::1%25%41]", "[1::2::3]",
			"%61.test", "%25.a.test", "%c3%a9.test", "a.test:1,b.test", "a]")
	}
	uri := pick(g, "spiffe://", "https://", "HTTP://", "//") + pick(g, "", "", "", "u@", "u:p%40@", "a@b@") +
		host + pick(g, "", "", ":1", ":") + pick(g, "", "/a", "/%41", "?%", "#f", "/a?b#%41")
	if g.chance(0.1) {
		uri = pick(g, "urn:a:%", "a.test", "/a", "///a.test", "x:///a", "x:/%", "1:a", ":a", "*", "")
	}
	if g.chance(0.2) {
		uri = g.misspell(uri, ":/?#[]@%. \\^|<\"\x01\x7f\x80a1")
	}
	return uri
}

func (g *generator) address() []byte {
	return netip.MustParseAddr(pick(g, "10.0.0.1", "10.0.0.1", "10.0.0.0", "10.1.0.1", "10.1.2.3",
		"192.0.2.1", "::1", "::", "2001:db8::1", "::ffff:10.0.0.1", "::ffff:10.1.0.1")).AsSlice()
}

func (g *generator) network() string {
	address := g.address()
	mask := make([]byte, len(address))
	for bit := range pick(g, 0, 8, 15, 16, 8*len(mask)-24, 8*len(mask)-8, 8*len(mask)) {
		mask[bit/8] |= 0x80 >> (bit % 8)
	}
	if g.chance(0.6) {
		for i := range address {
			address[i] &= mask[i]
		}
	}
	return string(address) + string(mask)
}

// A name for a SAN, or the base of a constraint. Most of a case have the same kind, so that they meet.
func (g *generator) generalName(isConstraint bool) *node {
	kind := g.nameKind
	if g.chance(0.2) {
		kind = pick[byte](g, emailName, dnsName, uriName, addressName, 0)
	}
	switch {
	case kind == 0:
		return pick(g, text(0x88, "\x2a\x03"), group(0xa4, g.name("directory")), text(0x89, "x"),
			group(0xa0, oid("2a03"), group(0xa0, text(0x0c, "x"))), group(0xa2, text(0x16, "a.test")),
			text(2, "a.test"))
	case kind == addressName && g.chance(0.03):
		return text(kind, g.misspell(g.network(), "\x00\xff\x0f"))
	case kind == addressName && isConstraint:
		return text(kind, g.network())
	case kind == addressName:
		return text(kind, string(g.address()))
	case kind == emailName && (!isConstraint || g.chance(0.5)):
		return text(kind, g.mailbox())
	case isConstraint:
		return text(kind, pick(g, "", "", "", ".")+g.domain())
	case kind == uriName:
		return text(kind, g.uri())
	}
	return text(kind, g.domain())
}

// A host to dial, and a name for the server's SAN that is the host or close to it.
func (g *generator) hostAndName() (string, *node) {
	if !g.odd(hosts) {
		return "a.test", text(dnsName, "a.test")
	}
	if g.chance(0.3) {
		return pick(g, "10.0.0.1", "[10.0.0.1]", "::ffff:10.0.0.1", "[::1]", "0::1", "010.0.0.1"),
			pick(g, text(addressName, string(g.address())), text(addressName, "\x0a\x00\x00\x01"),
				text(dnsName, pick(g, "10.0.0.1", "010.0.0.1")))
	}
	name := g.domain()
	host := pick(g, name, strings.ToUpper(name), name+".", "x."+name, g.domain())
	if _, parent, found := strings.Cut(host, "."); found && g.chance(0.3) {
		name = "*." + parent
	}
	if host == "" || strings.Trim(host, ".*_-abctestxABCTESTX01") != "" {
		host = "a.test"
	}
	return host, text(dnsName, name)
}

func (g *generator) some(least, most int, one func() *node) []*node {
	var all []*node
	for range least + g.IntN(most-least+1) {
		all = append(all, one())
	}
	return all
}

func (g *generator) nameConstraints() *node {
	subtree := func() *node {
		if g.chance(0.05) {
			return sequence(g.generalName(true), text(0x80, "\x01"), text(0x81, "\x02"))
		}
		return sequence(g.generalName(true))
	}
	permitted, excluded := group(0xa0, g.some(1, 5, subtree)...), group(0xa1, g.some(1, 3, subtree)...)
	if g.chance(0.05) {
		return pick(g, sequence(), sequence(group(0xa0)), sequence(group(0xa0), excluded))
	}
	return pick(g, sequence(permitted), sequence(excluded), sequence(permitted, excluded))
}

type extensionList struct {
	*generator
	all []*node
}

func (l *extensionList) add(id string, critical float64, value *node) {
	var flag *node
	if l.chance(critical) {
		flag = text(1, "\xff")
	} else if l.rare(uses) {
		flag = text(1, pick(l.generator, "\x00", "\x00", "\x01"))
	}
	wrapped := group(4, value)
	if l.rare(extensions) {
		l.damage(wrapped)
	}
	l.all = append(l.all, sequence(oid(id), flag, wrapped))
}

func (l *extensionList) addUses(isAuthority bool) {
	g := l.generator
	if g.rare(uses) {
		if g.chance(0.8) {
			l.add("551d13", 0.5, sequence(pick(g, nil, text(1, "\x00"), text(1, "\xff"), text(1, "\xff")),
				pick(g, nil, integer(pick(g, "00", "01", "ff", "7fffffffffffffff", "008000000000000000")))))
		}
	} else if isAuthority && g.odd(chains) {
		l.add("551d13", 0.5, sequence(text(1, "\xff"), integer(pick(g, "00", "01", "02", "03"))))
	} else if isAuthority {
		l.add("551d13", 0.5, sequence(text(1, "\xff")))
	}
	if g.odd(uses) {
		l.add("551d0f", 0.5, text(3, unhex(pick(g, "0284", "0284", "0106", "0204", "0084", "0780", "0520",
			"00", "0000", "070080", "060040", "0285"))))
	}
	if g.odd(uses) {
		l.add("551d25", 0.3, sequence(g.some(0, 4, func() *node {
			return oid(pick(g, "2b06010505070301", "2b06010505070302", "2b06010505070301", "2b06010505070302",
				"551d2500", "2b06010505070303", "2b0601040182370a0303", "2a87ffffff7f",
				pick(g, "2a03", "2a8880808000")))
		})...))
	}
}

func (l *extensionList) addPolicies() {
	g := l.generator
	const anyPolicy = "551d2000"
	count := func() string { return unhex(pick(g, "00", "00", "00", "01", "02", "03", "ff")) }
	if g.odd(policies) || g.odd(policies) || g.odd(policies) {
		var list []*node
		for _, id := range []string{"2a01", "2a02", "2affffffffffffffffffff7f", anyPolicy} {
			if g.chance(0.5) {
				list = append(list, sequence(oid(id), pick(g, nil, nil, sequence(null()))))
			}
		}
		l.add("551d20", 0.3, sequence(list...))
	}
	if g.odd(policies) {
		policy := func() *node {
			return oid(pick(g, "2a01", "2a02", "2a01", "2a02", pick(g, "2a03", "2a03", anyPolicy)))
		}
		l.add("551d21", 0.3, sequence(g.some(0, 2, func() *node { return sequence(policy(), policy()) })...))
	}
	if g.odd(policies) || g.odd(policies) {
		l.add("551d24", 0.3, sequence(pick(g, nil, text(0x80, count()), text(0x80, count())),
			pick(g, nil, text(0x81, count()))))
	}
	if g.odd(policies) {
		l.add("551d36", 0.3, text(2, count()))
	}
}

// Those that decide nothing while they are well-formed and not critical.
func (l *extensionList) addOthers() {
	g := l.generator
	uri := func() *node { return text(uriName, "http://a.test/") }
	id := func() string { return pick(g, "1", "2", "") }
	for _, each := range []struct {
		id    string
		value *node
	}{
		{"551d0e", text(4, id())},
		{"551d23", sequence(text(0x80, id()), pick(g, nil, text(0x82, "\x09")))},
		{"551d1f", sequence(sequence(pick(g, nil, group(0xa0, group(0xa0, uri(), uri())),
			group(0xa0, group(pick[byte](g, 0xa0, 0xa1), text(dnsName, "a"))))))},
		{"2b06010505070101", sequence(sequence(oid("2b06010505073001"), uri()))},
		{"551d12", sequence(uri())},                           // issuerAltName
		{"6086480186f8420101", text(3, "\x04\x10")},           // nsCertType
		{"2b0601050507010e", sequence(sequence(oid("2a03")))}, // proxyCertInfo
		{"2b06010505070107", null()},                          // ipAddrBlocks
		{"2a03", null()},
	} {
		if g.odd(extensions) && g.chance(0.6) {
			l.add(each.id, 0.03, each.value)
		}
	}
}

// host: a name that the SAN must hold, or nil.
func (g *generator) extensions(isAuthority bool, host *node) []*node {
	l := &extensionList{generator: g}
	l.addUses(isAuthority)
	names := []*node{host}
	if !isAuthority && g.theme == constraints || g.rare(constraints) || g.rare(chains) {
		names = append(names, g.some(1, 2, func() *node { return g.generalName(false) })...)
	}
	if list := sequence(names...); len(list.children) > 0 || g.rare(extensions) {
		l.add("551d11", 0.3, list)
	}
	if g.odd(constraints) {
		l.add("551d1e", 0.5, g.nameConstraints())
	}
	l.addPolicies()
	l.addOthers()
	if len(l.all) > 0 && g.rare(extensions) && g.chance(0.3) {
		l.all = append(l.all, pick(g, l.all...).clone())
	}
	if g.chance(0.5) {
		slices.Reverse(l.all)
	}
	return l.all
}
