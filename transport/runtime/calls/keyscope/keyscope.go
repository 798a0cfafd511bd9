// Package keyscope describes the work in which an idempotency key is used, so that package replies can tell a repeat from another request
// with the same key. The description travels in the context and in a call's header. A field of contract.Once would change every contract
// that has a key, and a request body could set it.
package keyscope

import (
	"context"
	"encoding/binary"
	"fmt"
	"strings"
	"sync"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/callhash"
	"holon/transport/runtime/encoding/uuidv7"
)

// Source says who has started a piece of work. Its values are stored, and sent to other nodes.
type Source uint8

const (
	// Unknown is the source of a call from release 0.6, which does not tell a schedule from a client.
	Unknown Source = iota
	// Client is the source of all work that is not known to be in the background.
	Client
	// Background is the source of a job, an event's handler, a step, a schedule, a watcher and a runner.
	Background
)

// Scope belongs to one run of a route's handler, a method or a job.
type Scope struct {
	Facts
	// Key is the idempotency key in the method's request.
	Key string
	// Method is the method that runs, or nil outside of one. Request is nil unless the method's request has a key. The method's node
	// sets both, so Encode leaves them out.
	Method  *contract.Info
	Request *callhash.Call
	// Origin is the same in each attempt of one piece of work, whatever the release, or zero if it is unknown. For a flow's step it is the
	// Hash of the step's key, and for a job that of its subscriber and event. A method's origin depends on that of its caller, and on the
	// position of the call among those with the same key. Encode leaves it out, because a node reads a fixed number of Facts.
	Origin uint64
	// ReusesKey is true if the caller's run is known to have sent another request to the method with Key.
	ReusesKey bool
	// CallerContract is the digest of the module's methods in the caller's release. It is empty if this node has the same.
	CallerContract string
	// IsBackground is true if no client's request has started the work. For a job or a step, EventTime says that too. IsUnmarked is true if
	// the work has passed through release 0.6, which does not pass IsBackground on. Encode leaves both out.
	IsBackground, IsUnmarked bool
	// IsRoute is true in a route's handler.
	IsRoute bool
	// IsRepeated is true in the extra run of a job that events.Repeat makes. A flow then runs each step twice.
	IsRepeated bool
	// Used records how this run has used its keys. As in a context, each package has its own type of map key.
	Used sync.Map

	calls callCounter
}

// Facts are sent to other nodes in this order. Zero means that a value is unknown, or does not apply.
type Facts struct {
	// EventTime is when the event that caused the work was published, in seconds since 1970.
	EventTime int64
	// Fingerprint is the hash of the Once.Fingerprint of the HTTP request that caused the work. HTTP is the hash of the rest of that
	// request: its method, parameters and user.
	Fingerprint, HTTP uint64
	// Call is the hash of the method's name and request.
	Call uint64
	// FirstOfRoute is the hash of the method's name, if the request is the first that a route's handler has sent to it with Key.
	FirstOfRoute uint64
}

// Of returns the scope that was passed to callctx.WithKeyScope. Without one, it returns a new scope for background work, or else nil. The
// time of an event that is being handled is part of its ID.
func Of(ctx context.Context) *Scope {
	if s, _ := callctx.KeyScopeOf(ctx).(*Scope); s != nil || !callctx.IsBackground(ctx) {
		return s
	}
	s := &Scope{IsBackground: true}
	if publishedAt := uuidv7.Time(callctx.CauseOf(ctx)); !publishedAt.IsZero() {
		s.EventTime = publishedAt.Unix()
	}
	return s
}

// Source returns who has started the work of s, which may be nil.
func (s *Scope) Source() Source {
	switch {
	case s == nil:
		return Client
	case s.IsBackground, s.EventTime != 0:
		return Background
	case s.IsUnmarked && s.HTTP == 0:
		return Unknown
	default:
		return Client
	}
}

// InJob reports whether ctx belongs to a job, or to a method that a job has called.
func InJob(ctx context.Context) bool {
	s, _ := callctx.KeyScopeOf(ctx).(*Scope)
	return s != nil && s.EventTime != 0
}

// ForCall returns the scope of a method that is called from s, which may be nil. key is empty if the request has none.
func (s *Scope) ForCall(method, key string, requestHash uint64) *Scope {
	callee := &Scope{Key: key, Facts: Facts{Call: requestHash}}
	if s == nil {
		return callee
	}
	callee.EventTime = s.EventTime
	callee.IsBackground = s.IsBackground
	callee.IsUnmarked = s.IsUnmarked
	callee.Fingerprint = s.Fingerprint
	callee.HTTP = s.HTTP
	origin := s.Origin
	if s.IsRoute {
		origin = s.Fingerprint ^ s.HTTP
	}
	s.calls.count(origin, method, callee)
	if s.IsRoute && key != "" {
		type call struct{ method, key string }
		if first, _ := s.Used.LoadOrStore(call{method, key}, requestHash); first == requestHash {
			callee.FirstOfRoute = Hash(method)
		}
	}
	return callee
}

// HasKey reports whether key is the key in the method's request, or begins like the keys that contract.Once.For derives from it.
func (s *Scope) HasKey(key string) bool {
	return key == s.Key || strings.HasPrefix(key, fmt.Sprintf("%.48s", s.Key+"/"))
}

// IsFromHTTP reports whether a Once.Fingerprint is that of the HTTP request which caused the work.
func (s *Scope) IsFromHTTP(fingerprint []byte) bool { return s.Fingerprint == Hash(fingerprint) }

// Encode returns s for a call's header, or "" if s is nil.
func (s *Scope) Encode() string {
	if s == nil {
		return ""
	}
	facts, _ := binary.Append(nil, binary.BigEndian, s.Facts) // fails only for a type without a fixed size
	return string(facts) + s.Key
}

// Decode is the reverse of Encode. It returns nil if encoded is too short.
func Decode(encoded string) *Scope {
	s := new(Scope)
	size, err := binary.Decode([]byte(encoded), binary.BigEndian, &s.Facts)
	if err != nil {
		return nil
	}
	s.Key = encoded[size:]
	return s
}

// Hash returns the first 64 bits of the SHA-256 of data. These are enough, because only requests with the same key are compared.
func Hash[T string | []byte](data T) uint64 { return callhash.Sum(data) }
