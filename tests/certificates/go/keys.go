package main

// Keys, the same in each run, and the forms in which a certificate may hold them and their
// signatures.

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	_ "crypto/md5"
	"crypto/rsa"
	_ "crypto/sha1"
	"fmt"
	"math/big"
	"math/rand/v2"
	"slices"
)

type keyRing struct {
	cheap  []crypto.Signer
	costly []crypto.Signer
	// Those with which Go cannot shake hands.
	forAuthorities []crypto.Signer
}

func newKeyRing() *keyRing {
	source := rand.NewChaCha8([32]byte{})
	random := func(size int) []byte {
		data := make([]byte, size)
		source.Read(data)
		return data
	}
	onCurve := func(curve elliptic.Curve) crypto.Signer {
		secret := random((curve.Params().BitSize + 7) / 8)
		secret[0] = 0
		key, err := ecdsa.ParseRawPrivateKey(curve, secret)
		check(err)
		return key
	}
	one := big.NewInt(1)
	withExponent := func(size, exponent int) crypto.Signer {
		key := &rsa.PrivateKey{PublicKey: rsa.PublicKey{N: big.NewInt(1), E: exponent}}
		e, totient := big.NewInt(int64(exponent)), big.NewInt(1)
		for len(key.Primes) < 2 {
			digits := random(size / 16)
			digits[0] |= 0xc0
			p := new(big.Int).SetBytes(digits)
			less := new(big.Int).Sub(p, one)
			if p.ProbablyPrime(0) && new(big.Int).GCD(nil, nil, less, e).Cmp(one) == 0 {
				key.Primes = append(key.Primes, p)
				key.N.Mul(key.N, p)
				totient.Mul(totient, less)
			}
		}
		key.D = new(big.Int).ModInverse(e, totient)
		key.Precompute()
		return key
	}
	ring := &keyRing{}
	for range 6 {
		ring.cheap = append(ring.cheap, onCurve(elliptic.P256()), ed25519.NewKeyFromSeed(random(32)))
	}
	ring.costly = []crypto.Signer{onCurve(elliptic.P384()), onCurve(elliptic.P521()),
		withExponent(1024, 65537), withExponent(1280, 65537), withExponent(1280, 3)}
	ring.forAuthorities = []crypto.Signer{onCurve(elliptic.P224()), withExponent(1008, 65537),
		withExponent(1024, 1), withExponent(1024, 1<<31-1), withExponent(1024, 1<<31+1)}
	return ring
}

func (g *generator) key(forAuthority bool) crypto.Signer {
	switch {
	case !g.odd(keys):
		return pick(g, g.ring.cheap...)
	case forAuthority && g.chance(0.3):
		return pick(g, g.ring.forAuthorities...)
	}
	return pick(g, g.ring.costly...)
}

func positive(number *big.Int) *node {
	return &node{tag: 2, data: number.FillBytes(make([]byte, number.BitLen()/8+1))}
}

// The same number in a bit string whose last bit is unused, if its first bit is zero.
func shifted(data []byte) *node {
	if data[0] >= 0x80 {
		return bits(data)
	}
	doubled := new(big.Int).Lsh(new(big.Int).SetBytes(data), 1)
	return text(3, "\x01"+string(doubled.FillBytes(make([]byte, len(data)))))
}

var curves = map[int]string{
	224: "2b81040021", 256: "2a8648ce3d030107", 384: "2b81040022", 521: "2b81040023"}

func (g *generator) publicKey(key crypto.Signer) *node {
	var id, parameters *node
	var data []byte
	switch public := key.Public().(type) {
	case ed25519.PublicKey:
		id, data = oid("2b6570"), public
	case *rsa.PublicKey:
		id, parameters = oid("2a864886f70d010101"), null()
		data = sequence(positive(public.N), positive(big.NewInt(int64(public.E)))).encode()
	case *ecdsa.PublicKey:
		id, parameters = oid("2a8648ce3d0201"), oid(curves[public.Params().BitSize])
		data, _ = public.Bytes()
		if odd := data[len(data)-1] & 1; g.rare(keys) {
			data = pick(g, append([]byte{2 + odd}, data[1:len(data)/2+1]...),
				append([]byte{6 + odd}, data[1:]...), []byte{0})
		}
	}
	if !g.rare(keys) {
		return sequence(sequence(id, parameters), bits(data))
	}
	dsa := sequence(oid("2a8648ce380401"), sequence(integer("17"), integer("0b"), integer("04")))
	huge := sequence(positive(new(big.Int).SetBit(big.NewInt(1), pick(g, 8191, 8192), 1)), integer("03"))
	return pick(g,
		sequence(sequence(id, pick(g, nil, null(), oid("2b8104000a"))), bits(data)),
		sequence(sequence(id, parameters), shifted(data)),
		sequence(sequence(id, parameters), bits(append(slices.Clone(data), 0))),
		sequence(sequence(oid(pick(g, "2b656e", "2b6571", "2a864886f70d01010a", "2a03"))), bits(data)),
		sequence(dsa, bits(integer(pick(g, "08", "00")).encode())),
		sequence(sequence(oid("2a864886f70d010101"), null()), bits(huge.encode())))
}

// For each hash: its identifier, and those of signatures with RSA and with ECDSA.
var hashes = map[crypto.Hash][3]string{
	crypto.MD5:    {"2a864886f70d0205", "2a864886f70d010104", "2a03"},
	crypto.SHA1:   {"2b0e03021a", "2a864886f70d010105", "2a8648ce3d0401"},
	crypto.SHA224: {"608648016503040204", "2a864886f70d01010e", "2a8648ce3d040301"},
	crypto.SHA256: {"608648016503040201", "2a864886f70d01010b", "2a8648ce3d040302"},
	crypto.SHA384: {"608648016503040202", "2a864886f70d01010c", "2a8648ce3d040303"},
	crypto.SHA512: {"608648016503040203", "2a864886f70d01010d", "2a8648ce3d040304"},
}

// Returns the identifier of an algorithm, and a function that signs with it.
func (g *generator) signature(key crypto.Signer) (*node, func([]byte) []byte) {
	hash := crypto.SHA256
	if g.odd(keys) {
		hash = pick(g, crypto.SHA384, crypto.SHA512, crypto.SHA384, crypto.SHA512,
			pick(g, crypto.MD5, crypto.SHA1, crypto.SHA224))
	}
	digest := func(message []byte) []byte {
		h := hash.New()
		h.Write(message)
		return h.Sum(nil)
	}
	var parameters *node
	if g.rare(keys) {
		parameters = pick(g, null(), integer("01"))
	}
	switch key := key.(type) {
	case *ecdsa.PrivateKey:
		return sequence(oid(hashes[hash][2]), parameters), func(message []byte) []byte {
			signature, err := key.Sign(nil, digest(message), hash) // nil: RFC 6979
			check(err)
			return signature
		}
	case *rsa.PrivateKey:
		if key.Size() > 128 && g.chance(0.6) {
			return g.pss(key, hash, digest)
		}
		algorithm := sequence(oid(hashes[hash][1]), pick(g, null(), null(), parameters))
		// By hand: crypto/rsa does not sign with a weak key.
		return algorithm, func(message []byte) []byte {
			info := sequence(sequence(oid(hashes[hash][0]), null()), text(4, string(digest(message)))).encode()
			block := slices.Concat([]byte{1}, slices.Repeat([]byte{0xff}, key.Size()-len(info)-3), []byte{0}, info)
			number := new(big.Int).SetBytes(block)
			return number.Exp(number, key.D, key.N).FillBytes(make([]byte, key.Size()))
		}
	}
	return sequence(oid("2b6570"), parameters), func(message []byte) []byte {
		return ed25519.Sign(key.(ed25519.PrivateKey), message)
	}
}

func (g *generator) pss(key *rsa.PrivateKey, hash crypto.Hash, digest func([]byte) []byte) (*node, func([]byte) []byte) {
	salt := hash.Size()
	name := func() *node { return sequence(oid(hashes[hash][0]), pick(g, nil, null())) }
	mask, trailer := name(), (*node)(nil)
	switch g.IntN(10) {
	case 0:
		salt = 20
	case 1:
		mask = sequence(oid(hashes[crypto.SHA1][0]))
	case 2, 3:
		trailer = group(0xa3, integer(pick(g, "01", "02")))
	}
	parameters := sequence(group(0xa0, name()), group(0xa1, sequence(oid("2a864886f70d010108"), mask)),
		group(0xa2, integer(fmt.Sprintf("%02x", salt))), trailer)
	if g.chance(0.1) {
		salt = 16 // not what the parameters say
	}
	return sequence(oid("2a864886f70d01010a"), parameters), func(message []byte) []byte {
		signature, err := rsa.SignPSS(rand.NewChaCha8([32]byte{}), key, hash, digest(message),
			&rsa.PSSOptions{SaltLength: salt})
		check(err)
		return signature
	}
}
