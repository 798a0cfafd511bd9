package relay

import (
	"crypto/sha256"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/rendezvous"
)

// The name of a lease says what its node can do. It is a comma-separated list: an id that is new at each start of the node, the node's
// offers, and an end mark. For example:
//
//	ID,outlet.warehouse,#bank,user.orders,*3,+invoice.jobs,!,-mail.events,=
//
// Releases up to 0.5 write and read only the plain names of subscribers with batches, and the inlets. They ignore the other entries, so
// no subscriber's name may begin with one of these marks.
const (
	inletMark       = "#"
	jobsMark        = "+"
	unreachableMark = "-"
	// schemasMark precedes offer.schemas of the subscriber before. It is left out if that number is 1.
	schemasMark = "*"
	// tooOldMark is an entry that sets offer.isTooOld of the subscriber before.
	tooOldMark = "!"
	// endMark begins the last entry. If some offers did not fit, a digest of all offers follows the mark.
	endMark = "="
	// maxLeaseNameLength bounds the name up to the end mark, in bytes, because a database index has the name as its key.
	maxLeaseNameLength = 2000
)

// offer says that a node has a subscriber or an inlet, and how well the node can serve it.
type offer struct {
	// name is the subscriber's name, or inletMark and the inlet's name.
	name string
	// hasJobs is false if the subscriber gets its events in batches.
	hasJobs bool
	// isUnreachable is true while the node reaches no instance that has the subscriber.
	isUnreachable bool
	// isTooOld is true if the node has recently found only instances that need an upgrade for an event, such as for a newer flow.
	isTooOld bool
	// schemas is the sum of the schema numbers of the subscriber's topics. It rises when a release adds a topic or a schema.
	schemas int
}

func (o offer) String() string {
	entry := o.name
	if o.hasJobs {
		entry = jobsMark + entry
	}
	if o.isUnreachable {
		entry = unreachableMark + entry
	}
	if o.schemas > 1 {
		entry += "," + schemasMark + strconv.Itoa(o.schemas)
	}
	if o.isTooOld {
		entry += "," + tooOldMark
	}
	return entry
}

// rank is higher for a node that can deliver more of the subscriber's events.
func (o offer) rank() int {
	switch {
	case o.isUnreachable:
		return 0
	case o.isTooOld:
		return o.schemas
	default:
		return math.MaxInt32/2 + o.schemas
	}
}

// leaseName returns the name of a node's lease, with as many of its offers as fit.
func leaseName(id string, offers []offer) string {
	name, isComplete, digest := id, true, sha256.New()
	for _, o := range offers {
		entry := o.String()
		digest.Write([]byte(entry + ","))
		if len(name)+len(entry) < maxLeaseNameLength {
			name += "," + entry
		} else {
			isComplete = false
		}
	}
	if isComplete {
		return name + "," + endMark
	}
	return name + "," + endMark + hex.EncodeToString(digest.Sum(nil)[:8])
}

// lease is the parsed name of a lease.
type lease struct {
	name, id string
	// key stands for the node when work is assigned by a hash. It is the id, which stays the same when the node's offers change. While a
	// node of release 0.5 runs, it is the name, because that release hashes names.
	key string
	// isRelease05 is true if the node has release 0.5 of holon or an earlier one. Such a node lists no subscriber with jobs, and takes
	// its share of the shards whether or not it can deliver them.
	isRelease05 bool
	// digest is empty unless some offers did not fit into the name.
	digest string
	// listed has the offers in the name. offers has all offers that this node knows of.
	listed, offers map[string]offer
}

func parseLease(name string) *lease {
	entries := strings.Split(name, ",")
	l := &lease{name: name, id: entries[0], key: entries[0], isRelease05: true, listed: make(map[string]offer)}
	var last offer
	for _, entry := range entries[1:] {
		if digest, isEnd := strings.CutPrefix(entry, endMark); isEnd {
			l.digest = digest
			l.isRelease05 = false
			break
		}
		if number, isNumber := strings.CutPrefix(entry, schemasMark); isNumber {
			last.schemas, _ = strconv.Atoi(number)
		} else if entry == tooOldMark {
			last.isTooOld = true
		} else {
			last = offer{schemas: 1}
			last.name, last.isUnreachable = strings.CutPrefix(entry, unreachableMark)
			last.name, last.hasJobs = strings.CutPrefix(last.name, jobsMark)
		}
		l.listed[last.name] = last
	}
	l.offers = l.listed
	return l
}

func (l *lease) has(name string) bool {
	_, found := l.offers[name]
	return found
}

// hasOutlet is has for an outlet. Release 0.5 sorts outlets among the other subscribers, so an outlet may not have fit into the name.
func (l *lease) hasOutlet(name string) bool {
	return l.has(name) || l.isRelease05 && len(l.name)+len(name) >= maxLeaseNameLength
}

// mayDeliver reports whether the node knows and reaches a subscriber, or has left that out of its name for lack of space.
func (l *lease) mayDeliver(subscriber string) bool {
	if o, isKnown := l.offers[subscriber]; isKnown {
		return !o.isUnreachable
	}
	return l.digest != ""
}

// leases are the nodes that deliver from one event log.
type leases []*lease

// parseLeases parses the names of all leases. own and offers are the name and the offers of this node.
//
// An offer that did not fit into a name is known only for the nodes that have the same offers as this node. So unequal nodes may
// each take that work, but the node that would get it if all offers were known always takes it.
func parseLeases(names []string, own string, offers []offer) (all leases) {
	ownDigest, ownOffers := parseLease(own).digest, make(map[string]offer, len(offers))
	for _, o := range offers {
		ownOffers[o.name] = o
	}
	for _, name := range names {
		l := parseLease(name)
		if l.digest != "" && l.digest == ownDigest {
			l.offers = ownOffers
		}
		all = append(all, l)
	}
	if all.hasRelease05() {
		for _, l := range all {
			l.key = l.name
		}
	}
	return all
}

func (all leases) where(matches func(*lease) bool) leases {
	return slices.DeleteFunc(slices.Clone(all), func(l *lease) bool { return !matches(l) })
}

func (all leases) hasRelease05() bool {
	return slices.ContainsFunc(all, func(l *lease) bool { return l.isRelease05 })
}

// best returns the nodes that can deliver the most events to a subscriber, apart from those of release 0.5. If no node reaches the
// subscriber, these are all nodes that have it, so that one of them keeps trying.
func (all leases) best(subscriber string) leases {
	having := all.where(func(l *lease) bool { return !l.isRelease05 && l.has(subscriber) })
	highest := 0
	for _, l := range having {
		highest = max(highest, l.offers[subscriber].rank())
	}
	return having.where(func(l *lease) bool { return l.offers[subscriber].rank() == highest })
}

// owner assigns a piece of work to one of the nodes, by rendezvous hashing. It returns a lease without an id if there are none.
func (all leases) owner(kind, work string) *lease {
	return all.ownerByKey(kind, work, func(l *lease) string { return l.key })
}

func (all leases) ownerByKey(kind, work string, key func(*lease) string) *lease {
	keys := make([]string, len(all))
	for i, l := range all {
		keys[i] = key(l)
	}
	if i := slices.Index(keys, rendezvous.Owner(kind, work, keys)); i >= 0 {
		return all[i]
	}
	return new(lease)
}

// shardOwners assigns each shard of a subscriber's event keys to one of the nodes.
//
// Two nodes that send batches to one subscriber would roll back each other's transactions. So one of the nodes that send batches gets
// the shards of them all. That choice depends only on the nodes' ids, so all modules choose the same node.
func (all leases) shardOwners(subscriber string, sendsBatches func(*lease) bool) (owners [model.Shards]*lease) {
	chosen := all.where(sendsBatches).ownerByKey("subscriber", subscriber, func(l *lease) string { return l.id })
	for shard := range owners {
		if owners[shard] = all.owner("shard", strconv.Itoa(shard)); sendsBatches(owners[shard]) {
			owners[shard] = chosen
		}
	}
	return owners
}

// shardOwnersInRelease05 is the assignment that a node of release 0.5 computes.
func (all leases) shardOwnersInRelease05(subscriber string) [model.Shards]*lease {
	return all.shardOwners(subscriber, func(l *lease) bool {
		o, isListed := l.listed[subscriber]
		return isListed && !o.hasJobs && !o.isUnreachable
	})
}

// share returns the shards that belong to the node with the given id, as one of the best nodes for a subscriber. contested has those
// that a node of release 0.5 takes too, and free the others.
func (all leases) share(id, subscriber string) (free, contested []int64) {
	owners := all.best(subscriber).shardOwners(subscriber, func(l *lease) bool { return !l.offers[subscriber].hasJobs })
	ownersInRelease05 := owners
	if all.hasRelease05() {
		ownersInRelease05 = all.shardOwnersInRelease05(subscriber)
	}
	for shard, owner := range owners {
		switch {
		case owner.id != id:
		case ownersInRelease05[shard].isRelease05:
			contested = append(contested, int64(shard))
		default:
			free = append(free, int64(shard))
		}
	}
	return free, contested
}
