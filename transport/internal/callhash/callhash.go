// Package callhash hashes a call that has an idempotency key, so that a repeat can be told from another request. It also hashes the call
// as another release would have made it: with that release's name of the method, and without the fields that the release lacks.
//
// The package stores nothing, and does not know which releases there were.
package callhash

import (
	"crypto/sha256"
	"encoding/binary"
	"hash/fnv"
	"reflect"
	"slices"

	"holon/transport/shape"
)

// Call is a call of a method, as it was when the method began.
type Call struct {
	request value
	// fields are those of the request's type on this node.
	fields shape.Fields
	method string
	// sent is the version that the caller has, and received the version on this node.
	sent, received version
}

// version holds the hashes of a call in one release.
type version struct {
	// exact and flat are the hashes of the method's name and the request, with and without its embedded structs.
	exact, flat uint64
	// fields is the hash of the names of the request's fields.
	fields uint64
}

// New returns the call of a method with a request.
func New(method string, request reflect.Value) *Call {
	c := &Call{method: method, request: valueOf(reflect.Indirect(request)), fields: shape.CBOR.FieldsOf(request.Type())}
	c.received = c.hash(method, c.fields, nil)
	c.sent = c.received
	return c
}

// SetSender describes the call as another node has sent it. hash is that node's result of Hash. fields is nil if it has the same fields.
func (c *Call) SetSender(hash uint64, fields shape.Fields) {
	if fields != nil {
		sent, ok := c.inRelease(c.method, fields)
		if !ok {
			sent = version{flat: hash, fields: hashOfNames(fields)}
		}
		c.sent = sent
	}
	c.sent.exact = hash
}

// Hash returns the value for keyscope.Facts.Call.
func (c *Call) Hash() uint64 { return c.sent.exact }

// Hashes returns the hashes of the call for its caller, for this node, and for each signature that the request can be reduced to.
func (c *Call) Hashes(signatures []shape.Signature) (h Hashes) {
	h.add(c.sent)
	h.add(c.received)
	for _, s := range signatures {
		if v, ok := c.inRelease(s.Method, s.Request); ok {
			h.add(v)
		}
	}
	return h
}

// inRelease returns the call as another release would have made it. ok is false if that release has a field whose value is unknown here.
func (c *Call) inRelease(method string, fields shape.Fields) (_ version, ok bool) {
	diff := shape.Compare(fields, c.fields)
	added := slices.Concat(diff.Absent, diff.Omitted)
	switch {
	case !diff.IsAddition():
		return version{}, false
	case len(added) == 0 && method == c.method:
		return c.received, true
	default:
		return c.hash(method, fields, added), true
	}
}

func (c *Call) hash(method string, fields shape.Fields, omitted []string) version {
	v := version{fields: hashOfNames(fields)}
	v.exact = Sum(method + " " + format{omitted: omitted}.text(&c.request, ""))
	v.flat = v.exact
	if c.request.hasEmbeddedStructs() {
		v.flat = Sum(method + " " + format{isFlat: true, omitted: omitted}.text(&c.request, ""))
	}
	return v
}

// hashOfNames adds up a hash for each path, so that the order of the map does not matter.
func hashOfNames(fields shape.Fields) (sum uint64) {
	for path := range fields {
		h := fnv.New64a()
		h.Write([]byte(path))
		sum += h.Sum64()
	}
	return sum
}

// Sum returns the first 64 bits of the SHA-256 of data.
func Sum[T string | []byte](data T) uint64 {
	sum := sha256.Sum256([]byte(data))
	return binary.BigEndian.Uint64(sum[:])
}

// Hashes identify one call in several releases. Each list begins with the caller's release.
type Hashes struct {
	// Plain are the values that keyscope.Facts.Call would have. They cannot tell a zero field from one that a release lacks.
	Plain []uint64
	// Typed also depend on which fields a release has, but not on its embedded structs.
	Typed []uint64
}

func (h *Hashes) add(v version) {
	h.Plain = appendIfNew(h.Plain, v.exact)
	h.Plain = appendIfNew(h.Plain, v.flat)
	h.Typed = appendIfNew(h.Typed, v.flat^v.fields)
}

func appendIfNew(hashes []uint64, hash uint64) []uint64 {
	if slices.Contains(hashes, hash) {
		return hashes
	}
	return append(hashes, hash)
}

// Repeats reports whether the call repeats one with the given Typed hashes. One of the two must be, as a whole, a reduced form of the other.
// It is not enough that both reduce to the same call, because they may differ in a field that both have.
func (h Hashes) Repeats(first []uint64) bool {
	return slices.Contains(h.Typed, first[0]) || slices.Contains(first, h.Typed[0])
}
