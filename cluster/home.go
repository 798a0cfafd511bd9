package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/trust"
)

// Home records which node has a module's data on its own disk.
type Home struct {
	Module string `json:"module"`
	// StoreID is the id that is saved in the store.
	StoreID string `json:"store"`
	// Settled is when the store first became a home, in whole microseconds. Of two stores with the same epoch, the earlier one wins.
	Settled time.Time `json:"settled"`
	// Node, Boot and Addr identify the run of the node that has the store, or that had it last.
	Node string `json:"node"`
	Boot string `json:"boot"`
	Addr string `json:"addr"`
	// Epoch is 0 for a module's first store. A store that deliberately replaces another gets a higher epoch, normally the Unix time of
	// the replacement in seconds. The store with the higher epoch wins.
	Epoch uint32 `json:"epoch"`
	// Mark is the last token that was saved in the store to distinguish it from its copies. It begins with the boot id of the run. It
	// changes with each tenure, and when the run closes or releases the store.
	Mark string `json:"mark"`
	// Turn grows each time the store is claimed, closed or released. Of two records about the same store, the one with the higher turn
	// is newer.
	Turn uint32 `json:"turn"`
	// Proof is the signature of the home's node, with which a node can verify a home that others have forwarded. It is empty in
	// clusters that do not sign homes.
	Proof trust.Proof `json:"proof,omitempty"`
	// Chain holds the intermediate authorities above the certificate in Proof, if there are any.
	Chain trust.Proof `json:"chain,omitempty"`
}

// compare orders the homes of one module. It is negative if h wins against o. The order is total, so keeping the winner is
// commutative, associative and idempotent, and all nodes converge on the same home.
func (h Home) compare(o Home) int {
	return cmp.Or(
		h.compareStores(o),
		cmp.Compare(o.Turn, h.Turn),
		strings.Compare(h.Boot, o.Boot),
		strings.Compare(h.Mark, o.Mark),
		strings.Compare(h.Node, o.Node),
		strings.Compare(h.Addr, o.Addr),
	)
}

// compareStores is the part of compare that concerns only the stores, regardless of which nodes have them.
func (h Home) compareStores(o Home) int {
	return cmp.Or(
		cmp.Compare(o.Epoch, h.Epoch),
		h.Settled.Compare(o.Settled),
		strings.Compare(h.StoreID, o.StoreID),
	)
}

// sameRun reports whether both homes belong to the same run of the same node.
func (h Home) sameRun(o Home) bool { return h.Node == o.Node && h.Boot == o.Boot }

// resolvesClaim reports whether h is the result of the claim, which is then obsolete. A released home does not resolve a later claim
// of the same run, because a run may claim a home again.
func (h Home) resolvesClaim(claim Home) bool {
	return h.sameRun(claim) && (!h.isReleased() || h.compare(claim) < 0)
}

// succeed makes h the next turn of the store whose last known home is previous.
func (h *Home) succeed(previous Home) {
	h.Epoch, h.Turn = previous.Epoch, previous.Turn+1
	if h.Settled.IsZero() || previous.Settled.Before(h.Settled) {
		h.Settled = previous.Settled
	}
}

// asMember returns the run that has the home, with only the fields that a probe needs.
func (h Home) asMember() member {
	return member{nodeRecord: nodeRecord{addr: h.Addr}, node: h.Node, boot: h.Boot}
}

const (
	// closedSuffix ends the mark of a store that was closed cleanly.
	closedSuffix = ".closed"
	// releasedSuffix ends the mark of a store that its node has closed and released for a move. It ends in closedSuffix, so that holon
	// releases without moves treat the store as closed.
	releasedSuffix = ".given" + closedSuffix
	// provisionalTag is part of the marks of a restored store that became a home before any peer could object. holon 0.3 ignores the
	// tag.
	provisionalTag = ".provisional"
)

func (h Home) isProvisional() bool { return strings.Contains(h.Mark, provisionalTag) }

// isReleased reports whether the run that had the home has released it. That run may still be alive.
func (h Home) isReleased() bool { return strings.HasSuffix(h.Mark, releasedSuffix) }

// isCoveredBy reports whether a store with the given marks contains all writes up to this home's mark. If the home was released
// without saving a final mark, the mark of its tenure suffices.
func (h Home) isCoveredBy(marks []string) bool {
	return slices.Contains(marks, h.Mark) || slices.Contains(marks, strings.TrimSuffix(h.Mark, releasedSuffix))
}

// isClosed reports whether the run that had the home has closed its store.
func (h Home) isClosed() bool { return strings.HasSuffix(h.Mark, closedSuffix) }

// validate returns an error if a name or the address of the home is malformed.
func (h Home) validate() error {
	for _, s := range [...]string{h.Module, h.StoreID, h.Mark, h.Node, h.Boot} {
		if err := validateName(s); err != nil {
			return fmt.Errorf("home: %w", err)
		}
	}
	return validateAddr(h.Addr)
}
