package lease

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"
	"time"

	"holon/modules/registry"
	"holon/transport/status"
)

// Key names a lease.
type Key struct{ Service, ID string }

// compare orders keys by service, then by id.
func (k Key) compare(other Key) int {
	return cmp.Or(strings.Compare(k.Service, other.Service), strings.Compare(k.ID, other.ID))
}

func (k Key) valid() bool { return validService(k.Service) && validID(k.ID) }

// State is a lease at one moment. What its Registration points to is shared and must not be changed.
type State struct {
	Key
	Registration registry.Registration
	// Owner is the user whose it is, "" for nobody's.
	Owner string
	Stamp registry.Stamp
	// Since is when it was registered, by the clock of the node that took it.
	Since  time.Time
	Health registry.Health
	// Overdue says that its time is over and that it is kept all the same: see GuardState.
	Overdue bool
	// Left is for how long it is good if nobody renews it, 0 where that is over.
	Left time.Duration
}

// Lessee is who wants something of a lease.
type Lessee struct {
	// Owner is the user who asks, or whose API key does; "" is nobody.
	Owner string
	// Key is the API key's id, "" for who asks without one.
	Key string
	// Admin may renew, replace and end what belongs to others. It stays theirs.
	Admin bool
}

// holder is whose a lease is, and the API key by which it was renewed last. Nobody's is anybody's: nodes of earlier releases do not
// tell.
type holder struct{ owner, key string }

// compare is an order in which who is known comes after nobody.
func (h holder) compare(other holder) int {
	return cmp.Or(strings.Compare(h.owner, other.owner), strings.Compare(h.key, other.key))
}

// ErrAnothers is the answer to who wants to renew, replace or end what belongs to another owner.
var ErrAnothers = status.New(status.PermissionDenied, "anothers_instance", "this instance was registered by another owner").
	With(status.DetailHint, "register yours under another id, or use an API key of the same owner; an admin can end the other's lease")

// lease is what is known of a key: a lease, or a goodbye. Times are those since the table's start.
type lease struct {
	key   Key
	stamp registry.Stamp
	held  holder
	// owner is who that is, once the lease is in the table.
	owner *owner
	// registration is nil for a goodbye, revision its hash.
	registration *registry.Registration
	revision     uint64
	since        time.Time
	health       registry.Health
	checked      registry.Stamp
	deadline     time.Duration
	// lived is when somebody was last heard, by this record or one whose place it took.
	lived time.Duration
	// heard says that the deadline is by a heartbeat which came to this node, not by what another told.
	heard   bool
	overdue bool
	news    news
}

// news is what others have to be told of a lease.
type news uint8

const (
	nothing news = iota
	pulse
	record
)

func (l *lease) gone() bool { return l.registration == nil }

func (l *lease) recalled() bool { return l.stamp.Count == 0 }

// ttl is how long a renewed lease is good for. It is not asked of a goodbye.
func (l *lease) ttl() time.Duration { return time.Duration(l.registration.TTL) * time.Second }

// silent reports whether a lease has missed a heartbeat.
func (l *lease) silent(now time.Duration) bool { return l.deadline-now < l.ttl()/2 }

func (l *lease) is(revision string) bool {
	n, err := strconv.ParseUint(revision, 16, 64)
	return err == nil && len(revision) == 16 && n == l.revision
}

// holder returns whose a lease is once somebody has written or renewed it.
func (l *lease) holder(by Lessee) holder {
	if by.Admin && l.held.owner != by.Owner {
		return l.held
	}
	return holder{by.Owner, by.Key}
}

// refuse says no to who is neither the owner of a lease nor an admin.
func (l *lease) refuse(by Lessee) error {
	if l.held.owner == "" || l.held.owner == by.Owner || by.Admin {
		return nil
	}
	return ErrAnothers
}

func (l *lease) lease() registry.Lease {
	ttl := l.registration.TTL
	return registry.Lease{Revision: fmt.Sprintf("%016x", l.revision), TTL: ttl, Beat: max(ttl/3, 1)}
}

func (l *lease) state(now time.Duration) *State {
	return &State{
		Key: l.key, Registration: *l.registration, Owner: l.held.owner, Stamp: l.stamp, Since: l.since, Health: l.health, Overdue: l.overdue,
		Left: max(l.deadline-now, 0),
	}
}

func (l *lease) record(now time.Duration) registry.Record {
	r := registry.Record{Service: l.key.Service, ID: l.key.ID, Stamp: l.stamp, Left: l.left(now), Owner: l.held.owner, Gone: l.gone()}
	if !l.gone() {
		r.APIKey = l.held.key
		r.Registration, r.Since, r.Health, r.Checked = *l.registration, l.since, l.health, l.checked
	}
	return r
}

// left is what others are told that a lease has left.
func (l *lease) left(now time.Duration) time.Duration {
	left := l.deadline - now
	if !l.heard {
		left -= hop
	}
	return max(left, 0)
}

// revisionOf is a hash of a registration that Validate returned. Its JSON is the same on every node: fields are in the
// order of the contract, keys of maps sorted, and what a version does not know is left out. So is a gRPC check, which earlier releases
// drop: a heartbeat must find its revision on their nodes too.
func revisionOf(r *registry.Registration) uint64 {
	common := *r
	common.Check.GRPC, common.Check.GRPCService = false, ""
	text, err := json.Marshal(&common)
	if err != nil {
		return 0 // never: there is nothing in it that could not be written
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// maxReason bounds the reason of a health, in bytes.
const maxReason = 256

// unchecked is the health of what was registered then.
func unchecked(r *registry.Registration, since time.Time) registry.Health {
	reason := "not checked yet"
	if r.Check == (registry.Check{}) {
		reason = "has no check"
	}
	return registry.Health{Status: registry.Unknown, Reason: reason, Since: since}
}

func known(h registry.Health) bool {
	return h.Status == registry.Passing || h.Status == registry.Failing || h.Status == registry.Unknown
}

// shorten bounds what is said, and makes a time of the wire one of this house.
func shorten(h registry.Health) registry.Health {
	h.Reason = strings.ToValidUTF8(h.Reason[:min(len(h.Reason), maxReason)], "")
	h.Since = moment(h.Since)
	return h
}

// moment returns a time that can be told: in UTC, without what only this process knows of it, and none that JSON does not
// have.
func moment(at time.Time) time.Time {
	at = at.UTC().Round(0)
	if at.Year() < 1 || at.Year() > 9999 {
		return time.Time{}
	}
	return at
}
