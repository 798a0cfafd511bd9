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

// Caller is who wants something of a lease.
type Caller struct {
	// Owner is the user who asks, or whose API key does; "" is nobody.
	Owner string
	// APIKey is the API key's id, "" for who asks without one.
	APIKey string
	// Admin may renew, replace and end what belongs to others. It stays theirs.
	Admin bool
}

// holder is whose a lease is, and the API key by which it was renewed last. Nobody's is anybody's: nodes of earlier releases do not
// tell.
type holder struct{ owner, apiKey string }

// compare is an order in which who is known comes after nobody.
func (h holder) compare(other holder) int {
	return cmp.Or(strings.Compare(h.owner, other.owner), strings.Compare(h.apiKey, other.apiKey))
}

// ErrOtherOwner is the answer to who wants to renew, replace or end what belongs to another owner.
var ErrOtherOwner = status.New(status.PermissionDenied, "anothers_instance", "this instance was registered by another owner").
	With(status.DetailHint, "register yours under another id, or use an API key of the same owner; an admin can end the other's lease")

// entry is what is known of a key: a lease, or a goodbye. Times are those since the table's start.
type entry struct {
	key    Key
	stamp  registry.Stamp
	holder holder
	// owner is who that is, once the lease is in the table.
	owner *owner
	// registration is nil for a goodbye, revision its hash.
	registration *registry.Registration
	revision     uint64
	since        time.Time
	health       registry.Health
	healthStamp  registry.Stamp
	deadline     time.Duration
	// lastRenewal is when somebody was last heard, by this record or one whose place it took.
	lastRenewal time.Duration
	// renewedLocally says that the deadline is by a heartbeat which came to this node, not by what another told.
	renewedLocally bool
	overdue        bool
	pending        pendingUpdate
}

// pendingUpdate is what others have to be told of a lease.
type pendingUpdate uint8

const (
	noUpdate pendingUpdate = iota
	pulseUpdate
	recordUpdate
)

func (e *entry) isTombstone() bool { return e.registration == nil }

func (e *entry) isRecalled() bool { return e.stamp.Count == 0 }

// ttl is how long a renewed lease is good for. It is not asked of a goodbye.
func (e *entry) ttl() time.Duration { return time.Duration(e.registration.TTL) * time.Second }

// isSilent reports whether a lease has missed a heartbeat.
func (e *entry) isSilent(now time.Duration) bool { return e.deadline-now < e.ttl()/2 }

func (e *entry) hasRevision(revision string) bool {
	n, err := strconv.ParseUint(revision, 16, 64)
	return err == nil && len(revision) == 16 && n == e.revision
}

// holderAfter returns whose a lease is once somebody has written or renewed it.
func (e *entry) holderAfter(caller Caller) holder {
	if caller.Admin && e.holder.owner != caller.Owner {
		return e.holder
	}
	return holder{caller.Owner, caller.APIKey}
}

// checkOwner says no to who is neither the owner of a lease nor an admin.
func (e *entry) checkOwner(caller Caller) error {
	if e.holder.owner == "" || e.holder.owner == caller.Owner || caller.Admin {
		return nil
	}
	return ErrOtherOwner
}

func (e *entry) reply() registry.Lease {
	ttl := e.registration.TTL
	return registry.Lease{Revision: fmt.Sprintf("%016x", e.revision), TTL: ttl, Beat: max(ttl/3, 1)}
}

func (e *entry) state(now time.Duration) *State {
	return &State{
		Key: e.key, Registration: *e.registration, Owner: e.holder.owner, Stamp: e.stamp, Since: e.since, Health: e.health, Overdue: e.overdue,
		Left: max(e.deadline-now, 0),
	}
}

func (e *entry) record(now time.Duration) registry.Record {
	r := registry.Record{Service: e.key.Service, ID: e.key.ID, Stamp: e.stamp, Left: e.timeLeft(now), Owner: e.holder.owner, Gone: e.isTombstone()}
	if !e.isTombstone() {
		r.APIKey = e.holder.apiKey
		r.Registration, r.Since, r.Health, r.Checked = *e.registration, e.since, e.health, e.healthStamp
	}
	return r
}

// timeLeft is what others are told that a lease has left.
func (e *entry) timeLeft(now time.Duration) time.Duration {
	left := e.deadline - now
	if !e.renewedLocally {
		left -= transitAllowance
	}
	return max(left, 0)
}

// computeRevision is a hash of a registration that Validate returned. Its JSON is the same on every node: fields are in the
// order of the contract, keys of maps sorted, and what a version does not know is left out. So is a gRPC check, which earlier releases
// drop: a heartbeat must find its revision on their nodes too.
func computeRevision(r *registry.Registration) uint64 {
	common := *r
	common.Check.GRPC, common.Check.GRPCService = false, ""
	text, err := json.Marshal(&common)
	if err != nil {
		return 0 // never: there is nothing in it that could not be written
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// maxReasonBytes bounds the reason of a health, in bytes.
const maxReasonBytes = 256

// initialHealth is the health of what was registered then.
func initialHealth(r *registry.Registration, since time.Time) registry.Health {
	reason := "not checked yet"
	if r.Check == (registry.Check{}) {
		reason = "has no check"
	}
	return registry.Health{Status: registry.Unknown, Reason: reason, Since: since}
}

func validStatus(h registry.Health) bool {
	return h.Status == registry.Passing || h.Status == registry.Failing || h.Status == registry.Unknown
}

// normalizeHealth bounds what is said, and makes a time of the wire one of this house.
func normalizeHealth(h registry.Health) registry.Health {
	h.Reason = strings.ToValidUTF8(h.Reason[:min(len(h.Reason), maxReasonBytes)], "")
	h.Since = normalizeTime(h.Since)
	return h
}

// normalizeTime returns a time that can be told: in UTC, without what only this process knows of it, and none that JSON does not
// have.
func normalizeTime(at time.Time) time.Time {
	at = at.UTC().Round(0)
	if at.Year() < 1 || at.Year() > 9999 {
		return time.Time{}
	}
	return at
}
