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

// Key identifies a lease.
type Key struct{ Service, ID string }

// compare orders keys by service, then by id.
func (k Key) compare(other Key) int {
	return cmp.Or(strings.Compare(k.Service, other.Service), strings.Compare(k.ID, other.ID))
}

func (k Key) valid() bool { return validService(k.Service) && validID(k.ID) }

// State is a snapshot of one lease. The slices and the map in its Registration are shared, and must not be modified.
type State struct {
	Key
	Registration registry.Registration
	// Owner is the user who owns the lease. It is empty if the lease has no owner.
	Owner string
	Stamp registry.Stamp
	// Since is when the instance registered, by the clock of the node that accepted it.
	Since  time.Time
	Health registry.Health
	// Overdue is true if the lease has expired, but is kept because most heartbeats stopped at once.
	Overdue bool
	// Left is the time until the lease expires, or 0 if it has expired.
	Left time.Duration
}

// Caller identifies who registers, renews or drops a lease.
type Caller struct {
	// Owner is the calling user, or the owner of the calling API key. It is empty if there is no user.
	Owner string
	// APIKey is the id of the calling API key. It is empty if the caller uses none.
	APIKey string
	// Admin is true if the caller may renew, replace and drop the leases of other owners. Such a lease keeps its owner.
	Admin bool
}

// leaseHolder is the user who owns a lease, and the API key that last renewed it. Both are empty for a lease that was restored from a
// client's cache.
type leaseHolder struct{ owner, apiKey string }

// compare defines an order for resolving conflicts over who owns a lease.
func (h leaseHolder) compare(other leaseHolder) int {
	return cmp.Or(strings.Compare(h.owner, other.owner), strings.Compare(h.apiKey, other.apiKey))
}

// ErrOtherOwner is returned to a caller that tries to renew, replace or drop the lease of another owner.
var ErrOtherOwner = status.New(status.PermissionDenied, "anothers_instance", "this instance was registered by another owner").
	With(status.DetailHint, "register yours under another id, or use an API key of the same owner; an admin can end the other's lease")

// entry is a lease in the table, or the tombstone of a removed lease. Its time.Duration fields are points in time, measured from the
// table's creation.
type entry struct {
	key    Key
	stamp  registry.Stamp
	holder leaseHolder
	// owner points to the quota counters of the user who owns the lease. It is set when the entry is added to the store.
	owner *ownerState
	// registration is nil in a tombstone. revision is the hash of the registration.
	registration *registry.Registration
	revision     uint64
	since        time.Time
	health       registry.Health
	healthStamp  registry.Stamp
	deadline     time.Duration
	// lastRenewal is the time of the latest heartbeat for this entry, or for an entry that it replaced.
	lastRenewal time.Duration
	// renewedLocally is true if the deadline was set on this node, and false if it was received from another node.
	renewedLocally bool
	overdue        bool
	pending        pendingReplicationKind
}

// pendingReplicationKind says what must still be replicated about a lease: nothing, a heartbeat, or the whole lease. A greater value includes
// the lesser values.
type pendingReplicationKind uint8

const (
	noUpdate pendingReplicationKind = iota
	pulseUpdate
	recordUpdate
)

func (e *entry) isTombstone() bool { return e.registration == nil }

// isRestoredFromCache reports whether the lease was restored from a client's cache after the registry restarted.
func (e *entry) isRestoredFromCache() bool { return e.stamp.Count == 0 }

// ttl returns how long the lease stays valid after a renewal. It must not be called on a tombstone.
func (e *entry) ttl() time.Duration { return time.Duration(e.registration.TTL) * time.Second }

// hasMissedHeartbeat reports whether the lease has not been renewed for half of its TTL, and so has missed a heartbeat.
func (e *entry) hasMissedHeartbeat(now time.Duration) bool { return e.deadline-now < e.ttl()/2 }

func (e *entry) hasRevision(revision string) bool {
	n, err := strconv.ParseUint(revision, 16, 64)
	return err == nil && len(revision) == 16 && n == e.revision
}

// holderAfterWriteBy returns the owner and API key that the lease will have once the caller has replaced or renewed it.
func (e *entry) holderAfterWriteBy(caller Caller) leaseHolder {
	if caller.Admin && e.holder.owner != caller.Owner {
		return e.holder
	}
	return leaseHolder{caller.Owner, caller.APIKey}
}

// checkOwner returns ErrOtherOwner unless the caller owns the lease, the caller is an admin, or the lease's owner is unknown.
func (e *entry) checkOwner(caller Caller) error {
	if e.isRestoredFromCache() || e.holder.owner == caller.Owner || caller.Admin {
		return nil
	}
	return ErrOtherOwner
}

func (e *entry) toLeaseReply() registry.Lease {
	ttl := e.registration.TTL
	return registry.Lease{Revision: fmt.Sprintf("%016x", e.revision), TTL: ttl, Beat: max(ttl/3, 1)}
}

func (e *entry) toState(now time.Duration) *State {
	return &State{
		Key: e.key, Registration: *e.registration, Owner: e.holder.owner, Stamp: e.stamp, Since: e.since, Health: e.health, Overdue: e.overdue,
		Left: max(e.deadline-now, 0),
	}
}

func (e *entry) toRecord(now time.Duration) registry.Record {
	r := registry.Record{Service: e.key.Service, ID: e.key.ID, Stamp: e.stamp, Left: e.timeLeft(now), Owner: e.holder.owner, Gone: e.isTombstone()}
	if !e.isTombstone() {
		r.APIKey = e.holder.apiKey
		r.Registration, r.Since, r.Health, r.Checked = *e.registration, e.since, e.health, e.healthStamp
	}
	return r
}

// timeLeft returns the lease's remaining time, for sending to other nodes. If the deadline came from another node, a small allowance
// for network delay is subtracted.
func (e *entry) timeLeft(now time.Duration) time.Duration {
	left := e.deadline - now
	if !e.renewedLocally {
		left -= transitAllowance
	}
	return max(left, 0)
}

// computeRevision returns the hash of a validated registration, which is the same on every node. It hashes the JSON encoding, which
// has a fixed order of fields and sorted map keys, and omits empty fields. The fields of a gRPC check are excluded, because nodes of
// release 0.6 exclude them and must compute the same hash.
func computeRevision(r *registry.Registration) uint64 {
	common := *r
	common.Check.GRPC, common.Check.GRPCService = false, ""
	text, err := json.Marshal(&common)
	if err != nil {
		return 0 // This cannot happen, because a Registration always marshals.
	}
	sum := sha256.Sum256(text)
	return binary.BigEndian.Uint64(sum[:])
}

// maxReasonBytes limits the length of Health.Reason.
const maxReasonBytes = 256

// initialHealth returns the health of a new registration, before any check has run.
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

// normalizeHealth truncates the reason to valid UTF-8 of at most maxReasonBytes, and normalizes the time.
func normalizeHealth(h registry.Health) registry.Health {
	h.Reason = strings.ToValidUTF8(h.Reason[:min(len(h.Reason), maxReasonBytes)], "")
	h.Since = normalizeTime(h.Since)
	return h
}

// normalizeTime returns a time that survives replication unchanged: in UTC, and without a monotonic clock reading. A year that JSON
// cannot encode gives the zero time.
func normalizeTime(at time.Time) time.Time {
	at = at.UTC().Round(0)
	if at.Year() < 1 || at.Year() > 9999 {
		return time.Time{}
	}
	return at
}
