package main

// DER as a tree that can be damaged before it is signed.

import (
	"encoding/hex"
	"slices"
)

type lengthForm int

const (
	shortest lengthForm = iota
	padded
	indefinite
	tooLong
)

// The content of a node is its data, then its children.
type node struct {
	tag      byte
	data     []byte
	children []*node
	length   lengthForm
}

func text(tag byte, data string) *node { return &node{tag: tag, data: []byte(data)} }

// Children that are nil are left out.
func group(tag byte, children ...*node) *node {
	isNil := func(n *node) bool { return n == nil }
	return &node{tag: tag, children: slices.DeleteFunc(slices.Clone(children), isNil)}
}

func unhex(digits string) string {
	data, err := hex.DecodeString(digits)
	check(err)
	return string(data)
}

func sequence(children ...*node) *node { return group(0x30, children...) }
func oid(digits string) *node          { return text(6, unhex(digits)) }
func integer(digits string) *node      { return text(2, unhex(digits)) }
func bits(data []byte) *node           { return text(3, "\x00"+string(data)) }
func null() *node                      { return text(5, "") }

func (n *node) encode() []byte {
	content := slices.Clone(n.data)
	for _, child := range n.children {
		content = append(content, child.encode()...)
	}
	size := len(content)
	if n.length == tooLong {
		size++
	}
	switch {
	case n.length == indefinite:
		return slices.Concat([]byte{n.tag, 0x80}, content, []byte{0, 0})
	case size > 0xff && n.length == padded:
		return append([]byte{n.tag, 0x83, 0, byte(size >> 8), byte(size)}, content...)
	case size > 0xff || size > 0x7f && n.length == padded:
		return append([]byte{n.tag, 0x82, byte(size >> 8), byte(size)}, content...)
	case size > 0x7f || n.length == padded:
		return append([]byte{n.tag, 0x81, byte(size)}, content...)
	}
	return append([]byte{n.tag, byte(size)}, content...)
}

func (n *node) clone() *node {
	c := &node{tag: n.tag, data: slices.Clone(n.data), length: n.length}
	for _, child := range n.children {
		c.children = append(c.children, child.clone())
	}
	return c
}

func (n *node) all() []*node {
	found := []*node{n}
	for _, child := range n.children {
		found = append(found, child.all()...)
	}
	return found
}

// Changes one node of the tree.
func (g *generator) damage(tree *node) {
	n := pick(g, tree.all()...)
	switch kind := g.IntN(10); {
	case kind == 0:
		n.length = pick(g, padded, indefinite, tooLong)
	case kind == 1:
		n.tag = pick(g, n.tag^0x20, n.tag^0x80, n.tag+1, n.tag-1, 0x1f, 0x0c, 0x04, 0x30)
	case kind == 2:
		n.data, n.children = nil, nil
	case len(n.children) > 0:
		i, j := g.IntN(len(n.children)), g.IntN(len(n.children))
		switch g.IntN(4) {
		case 0:
			n.children = slices.Delete(n.children, i, i+1)
		case 1:
			n.children = slices.Insert(n.children, i, n.children[j].clone())
		case 2:
			n.children[i], n.children[j] = n.children[j], n.children[i]
		case 3:
			n.children = append(n.children, pick(g, null(), integer("01"), text(0xff, "")))
		}
	default:
		n.data = []byte(g.misspell(string(n.data), "\x00\x01\x7f\x80\xff09AZaz.+-*"))
	}
}

// Adds, drops or replaces one byte.
func (g *generator) misspell(word, alphabet string) string {
	at := pick(g, 0, len(word), g.IntN(len(word)+1), g.IntN(len(word)+1))
	letter := string([]byte{alphabet[g.IntN(len(alphabet))]})
	if at == len(word) || g.chance(0.4) {
		return word[:at] + letter + word[at:]
	}
	return word[:at] + pick(g, letter, letter, "") + word[at+1:]
}
