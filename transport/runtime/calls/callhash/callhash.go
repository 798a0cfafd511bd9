// Package callhash hashes a call that has an idempotency key, so that a repeat can be told from another request. It also hashes the call
// as another release would have made it: with that release's name of the method, and without the fields that the release lacks.
//
// The package stores nothing, and does not know which releases there were.
package callhash

import (
	"crypto/sha256"
	"encoding/binary"
	"reflect"
	"slices"

	"holon/transport/runtime/encoding/shape"
)

// Call is a call of a method, as it was when the method began.
type Call struct {
	*requestType
	request value
	method  string
	// sent is the call as the caller has it, and received the call on this node.
	sent, received hashedCall
	// sentFields are the caller's fields of the request, if they may differ.
	sentFields shape.Fields
}

// Version identifies a request in one release. It depends neither on the method's name nor on embedded structs.
type Version struct {
	// Form is the hash of the request's type. Requests with the same form are equal only if their hashes are. Form is zero if the
	// version has a field that the caller has not sent, because a difference then proves nothing.
	Form uint64
	// Hash is the hash of the request's values and the names of all its fields.
	Hash uint64
}

// hashedCall holds the hashes of a call in one release.
type hashedCall struct {
	Version
	// exact and flat are the hashes of the method's name and the request, with and without its embedded structs.
	exact, flat uint64
}

// New returns the call of a method with a request.
func New(method string, request reflect.Value) *Call {
	c := &Call{method: method, request: valueOf(reflect.Indirect(request)), requestType: describe(request.Type())}
	c.received = c.hash(method, c.fields, nil)
	c.sent = c.received
	return c
}

// SetSender describes the call as another node has sent it. hash and version are that node's results of Hash and Version. fields is nil
// if the node has the same fields.
func (c *Call) SetSender(hash uint64, version Version, fields shape.Fields) {
	c.sentFields = fields
	sent, ok := c.received, true
	if fields != nil {
		sent, ok = c.inRelease(c.method, fields)
	}
	mayHaveUnknownFields := c.hasProtobuf && sent.exact != hash // shape.Fields does not look into a message
	if !ok || mayHaveUnknownFields {
		sent = hashedCall{flat: hash}
	}
	sent.exact = hash
	sent.Version = version
	c.sent = sent
}

// Hash returns the value for keyscope.Facts.Call.
func (c *Call) Hash() uint64 { return c.sent.exact }

// Version returns the request as the caller has it.
func (c *Call) Version() Version { return c.sent.Version }

// Hashes returns the hashes of the call for its caller, for this node, and for each signature that the request can be reduced to.
func (c *Call) Hashes(signatures []shape.Signature) (h Hashes) {
	h.IsComplete = !c.hasProtobuf
	h.add(c.sent, true)
	h.add(c.received, c.callerHasAll(c.fields))
	for _, s := range signatures {
		reduced, ok := c.inRelease(s.Method, s.Request)
		if !ok {
			h.IsComplete = false
			continue
		}
		h.add(reduced, c.callerHasAll(s.Request))
	}
	return h
}

// callerHasAll reports whether the caller is known to have sent the given fields, which this node has too.
func (c *Call) callerHasAll(fields shape.Fields) bool {
	if c.sent.Form == c.received.Form {
		return true
	}
	return !c.hasProtobuf && c.sentFields != nil && shape.Compare(fields, c.sentFields).IsAddition()
}

// inRelease returns the call as another release would have made it. ok is false if that release has a field whose value is unknown here.
func (c *Call) inRelease(method string, fields shape.Fields) (_ hashedCall, ok bool) {
	diff := shape.Compare(fields, c.fields)
	added := slices.Concat(diff.Absent, diff.Omitted)
	switch {
	case !diff.IsAddition():
		return hashedCall{}, false
	case len(added) == 0 && method == c.method:
		return c.received, true
	default:
		return c.hash(method, fields, added), true
	}
}

func (c *Call) hash(method string, fields shape.Fields, omitted []string) (h hashedCall) {
	text := format{omitted: omitted}.text(&c.request, "")
	h.exact = Sum(method + " " + text)
	h.flat = h.exact
	if c.request.hasEmbeddedStructs() {
		text = format{isFlat: true, omitted: omitted}.text(&c.request, "")
		h.flat = Sum(method + " " + text)
	}
	h.Form = formOf(fields, c.spellings)
	h.Hash = Sum(text) ^ hashOfPaths(fields, nil)
	return h
}

// Sum returns the first 64 bits of the SHA-256 of data.
func Sum[T string | []byte](data T) uint64 {
	sum := sha256.Sum256([]byte(data))
	return binary.BigEndian.Uint64(sum[:])
}

// Hashes identify one call in several releases. Each list begins with the caller's release.
type Hashes struct {
	// Plain are the values that keyscope.Facts.Call would have. They cannot tell a zero field from one that a release lacks.
	Plain    []uint64
	Versions []Version
	// IsComplete is false if Plain may lack the hash of a signature. No signature tells the fields of a protobuf message.
	IsComplete bool
}

func (h *Hashes) add(call hashedCall, hasOnlySentFields bool) {
	h.Plain = appendIfNew(h.Plain, call.exact)
	h.Plain = appendIfNew(h.Plain, call.flat)
	if !hasOnlySentFields {
		call.Form = 0
	}
	if !hasHash(h.Versions, call.Hash) {
		h.Versions = append(h.Versions, call.Version)
	}
}

func appendIfNew(hashes []uint64, hash uint64) []uint64 {
	if slices.Contains(hashes, hash) {
		return hashes
	}
	return append(hashes, hash)
}

func hasHash(versions []Version, hash uint64) bool {
	return slices.ContainsFunc(versions, func(v Version) bool { return v.Hash == hash })
}

// Repeats reports whether the request is known to equal one with the given versions. One of the two must be, as a whole, a reduced form of
// the other. It is not enough that both reduce to the same request, because they may differ in a field that both have.
func (h Hashes) Repeats(first []Version) bool {
	own := h.Versions[0]
	if own.Form == first[0].Form {
		return own.Hash == first[0].Hash
	}
	return hasHash(h.Versions, first[0].Hash) || hasHash(first, own.Hash)
}

// Differs reports whether the request is known to differ from one with the given versions. If it neither repeats nor differs from that
// request, the two are from different releases.
func (h Hashes) Differs(first []Version) bool {
	for _, own := range h.Versions {
		contradicts := func(v Version) bool { return v.Form == own.Form && v.Hash != own.Hash }
		if own.Form != 0 && slices.ContainsFunc(first, contradicts) {
			return !h.Repeats(first)
		}
	}
	return false
}
