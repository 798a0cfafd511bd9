package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/trust"
)

// Home says which node has a module's data on its own disk.
type Home struct {
	Module string `json:"module"`
	// StoreID is the id that the store carries.
	StoreID string `json:"store"`
	// Settled is when the store became a home for the first time, in whole microseconds. The older of two homes stays.
	Settled time.Time `json:"settled"`
	// Node, Boot and Addr are the node that has it, or had it last.
	Node string `json:"node"`
	Boot string `json:"boot"`
	Addr string `json:"addr"`
	// Epoch is 0 for a module's first store and grows with each that was put in the place of another on purpose: it is the
	// Unix time of that, in seconds. The higher one is the store that is known.
	Epoch uint32 `json:"epoch"`
	// Mark is the last that was written into the store to tell it from copies of it: it begins with the boot of the run, and is
	// another for each tenure, and once the run has closed the store or given it away.
	Mark string `json:"mark"`
	// Turn counts the runs that had this store, so that the newest word on who has it is known as such.
	Turn uint32 `json:"turn"`
	// Proof is the word of the node itself, for those who hear of it from others. It is empty where nobody signs.
	Proof trust.Proof `json:"proof,omitempty"`
	// Chain has the intermediate authorities above the certificate in Proof, and is empty where there are none.
	Chain trust.Proof `json:"chain,omitempty"`
}

// compare orders homes of one module: the first one is what the cluster remembers. It is total, so that keeping the first
// of two is commutative, associative and idempotent, and all nodes come to the same home.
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

// compareStores orders the stores of homes, whoever has them.
func (h Home) compareStores(o Home) int {
	return cmp.Or(
		cmp.Compare(o.Epoch, h.Epoch),
		h.Settled.Compare(o.Settled),
		strings.Compare(h.StoreID, o.StoreID),
	)
}

// sameRun reports whether both are the same run of a node.
func (h Home) sameRun(o Home) bool { return h.Node == o.Node && h.Boot == o.Boot }

// resolvesClaim reports whether this home is what has come of a claim. A run that has released a home may claim it again.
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

// nodeEntry is the run that has the home, as far as the home tells of it.
func (h Home) nodeEntry() member {
	return member{nodeRecord: nodeRecord{addr: h.Addr}, node: h.Node, boot: h.Boot}
}

const (
	// closedSuffix ends the mark of a store that was closed in order.
	closedSuffix = ".closed"
	// releasedSuffix ends the mark of a store that its node has closed and given away. Releases that know no moves take it for closed.
	releasedSuffix = ".given" + closedSuffix
	// provisionalTag is part of the marks of a restored store that became a home while no other node could object. Release 0.3 ignores it.
	provisionalTag = ".provisional"
)

func (h Home) isProvisional() bool { return strings.Contains(h.Mark, provisionalTag) }

// isReleased reports whether the run that had the home has released it. That run may still be alive.
func (h Home) isReleased() bool { return strings.HasSuffix(h.Mark, releasedSuffix) }

// isCoveredBy reports whether a store with these marks has all that was written up to this home's mark. A home that was released without a
// last mark is known by the mark of its tenure.
func (h Home) isCoveredBy(marks []string) bool {
	return slices.Contains(marks, h.Mark) || slices.Contains(marks, strings.TrimSuffix(h.Mark, releasedSuffix))
}

// isClosed reports whether the run that had the home has closed its store.
func (h Home) isClosed() bool { return strings.HasSuffix(h.Mark, closedSuffix) }

// validate holds a home to what a claim may say.
func (h Home) validate() error {
	for _, s := range [...]string{h.Module, h.StoreID, h.Mark, h.Node, h.Boot} {
		if err := validateName(s); err != nil {
			return fmt.Errorf("home: %w", err)
		}
	}
	return validateAddr(h.Addr)
}
