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
// Nodes of other releases read these names, so the marks must not change. No subscriber's name may begin with one of them.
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
	// id stands for the node when work is assigned by a hash, because it stays the same when the node's offers change.
	id string
	// digest is empty unless some offers did not fit into the name.
	digest string
	// offers has the offers that this node knows of.
	offers map[string]offer
}

// parseLease returns nil for a name without an end mark, which is not that of a running relay.
func parseLease(name string) *lease {
	entries := strings.Split(name, ",")
	l := &lease{id: entries[0], offers: make(map[string]offer)}
	var last offer
	for _, entry := range entries[1:] {
		if digest, isEnd := strings.CutPrefix(entry, endMark); isEnd {
			l.digest = digest
			return l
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
		l.offers[last.name] = last
	}
	return nil
}

func (l *lease) has(name string) bool {
	_, found := l.offers[name]
	return found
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
		if l == nil {
			continue
		}
		if l.digest != "" && l.digest == ownDigest {
			l.offers = ownOffers
		}
		all = append(all, l)
	}
	return all
}

func (all leases) where(matches func(*lease) bool) leases {
	return slices.DeleteFunc(slices.Clone(all), func(l *lease) bool { return !matches(l) })
}

// having returns the nodes that have a subscriber or an inlet.
func (all leases) having(name string) leases {
	return all.where(func(l *lease) bool { return l.has(name) })
}

// best returns the nodes that can deliver the most events to a subscriber. If no node reaches the subscriber, these are all nodes that
// have it, so that one of them keeps trying.
func (all leases) best(subscriber string) leases {
	having := all.having(subscriber)
	highest := 0
	for _, l := range having {
		highest = max(highest, l.offers[subscriber].rank())
	}
	return having.where(func(l *lease) bool { return l.offers[subscriber].rank() == highest })
}

// owner assigns a piece of work to one of the nodes, by rendezvous hashing. It returns a lease without an id if there are none.
func (all leases) owner(kind, work string) *lease {
	ids := make([]string, len(all))
	for i, l := range all {
		ids[i] = l.id
	}
	if i := slices.Index(ids, rendezvous.Owner(kind, work, ids)); i >= 0 {
		return all[i]
	}
	return new(lease)
}

// share returns the shards of a subscriber's event keys that belong to the node with the given id, in order. Nodes of other releases
// compute the same assignment, so a change would leave shards undelivered during a deploy.
//
// Two nodes that send batches to one subscriber would roll back each other's transactions. So one of the nodes that send batches gets
// the shards of them all. That choice depends only on the nodes' ids, so all modules choose the same node.
func (all leases) share(id, subscriber string) (shards []int64) {
	best := all.best(subscriber)
	sendsBatches := func(l *lease) bool { return !l.offers[subscriber].hasJobs }
	batchSender := best.where(sendsBatches).owner("subscriber", subscriber)
	for shard := range model.Shards {
		owner := best.owner("shard", strconv.Itoa(shard))
		if sendsBatches(owner) {
			owner = batchSender
		}
		if owner.id == id {
			shards = append(shards, int64(shard))
		}
	}
	return shards
}
