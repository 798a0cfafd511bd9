package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/trust"
)

// Home records which node has a module's store, the database on that node's own disk. That node is called the home of the module.
type Home struct {
	Module string `json:"module"`
	// StoreID identifies the module's database. The id is saved in the database, so every copy has the same id.
	StoreID string `json:"store"`
	// Settled is when a node first began to serve the module from this store, in whole microseconds. If two stores have the same
	// Epoch, the cluster uses the store that was served first.
	Settled time.Time `json:"settled"`
	// Node, Boot and Addr are the name, boot id and address of the process that has the module's store, or that had it last.
	Node string `json:"node"`
	Boot string `json:"boot"`
	Addr string `json:"addr"`
	// Epoch decides between different stores of one module: the store with the higher value wins. It is 0 for the module's first
	// store. A store that deliberately replaces another normally gets the Unix time of the replacement, in seconds.
	Epoch uint32 `json:"epoch"`
	// Mark is a unique string that was last written to the store. A copy that lacks it is outdated. The string begins with the boot id
	// of the process that wrote it. It changes whenever a node becomes the module's home, closes the store or hands it over.
	Mark string `json:"mark"`
	// Turn is a counter that orders the Home values of one store: the higher value is newer. It grows each time a node takes, closes
	// or hands over the store.
	Turn uint32 `json:"turn"`
	// Proof is the signature with which the named node has signed this Home. It lets a node verify a Home that other nodes have
	// forwarded. It is empty in clusters that use no such signatures.
	Proof trust.Proof `json:"proof,omitempty"`
	// Chain holds the intermediate authorities above the certificate in Proof, if there are any.
	Chain trust.Proof `json:"chain,omitempty"`
}

// compare decides between two conflicting records of where one module's data is. The result is negative if h wins against o. The order
// is total, so all nodes converge on the same winner, however often and in whatever order they merge the records.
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

// compareStores decides between two different databases of one module, regardless of which nodes have them. The result is negative if
// the database of h wins.
func (h Home) compareStores(o Home) int {
	return cmp.Or(
		cmp.Compare(o.Epoch, h.Epoch),
		h.Settled.Compare(o.Settled),
		strings.Compare(h.StoreID, o.StoreID),
	)
}

// isSameProcess reports whether h and o name the same process: the same node with the same boot id.
func (h Home) isSameProcess(o Home) bool { return h.Node == o.Node && h.Boot == o.Boot }

// resolvesClaim reports whether h shows that the claim, a node's request to become the module's home, has succeeded. The claim is then
// obsolete. A process may hand a module over and claim it again, so the record of a hand-over does not resolve a later claim.
func (h Home) resolvesClaim(claim Home) bool {
	return h.isSameProcess(claim) && (!h.isStoreReleased() || h.compare(claim) < 0)
}

// continueFrom makes h the next record of the store that previous describes. h gets the same Epoch, the next Turn, and the earlier of
// the two Settled times.
func (h *Home) continueFrom(previous Home) {
	h.Epoch, h.Turn = previous.Epoch, previous.Turn+1
	if h.Settled.IsZero() || previous.Settled.Before(h.Settled) {
		h.Settled = previous.Settled
	}
}

// asMember returns the name, boot id and address of the process that h names. That is enough to probe whether the process is alive.
func (h Home) asMember() member {
	return member{nodeRecord: nodeRecord{addr: h.Addr}, node: h.Node, boot: h.Boot}
}

const (
	// closedSuffix ends a Home.Mark if the node has closed the module's store cleanly.
	closedSuffix = ".closed"
	// releasedSuffix ends a Home.Mark if the node has closed the module's store to hand it over to another node. It ends in
	// closedSuffix, so that holon versions that cannot move modules treat the store as closed.
	releasedSuffix = ".given" + closedSuffix
	// provisionalTag in a Home.Mark means that a node began to serve a restored backup before any peer could object. holon 0.3 ignores
	// the tag.
	provisionalTag = ".provisional"
)

func (h Home) isProvisionalRestore() bool { return strings.Contains(h.Mark, provisionalTag) }

// isStoreReleased reports whether the process that served the module has given up the store, so that another node can take it. That
// process may still be alive.
func (h Home) isStoreReleased() bool { return strings.HasSuffix(h.Mark, releasedSuffix) }

// isUpToDateCopy reports whether a copy of the store is up to date, given the Home.Mark values that the copy contains. The copy must
// contain h.Mark. If the node handed the store over without writing a final value, the value from when that node took the store is
// enough.
func (h Home) isUpToDateCopy(marks []string) bool {
	return slices.Contains(marks, h.Mark) || slices.Contains(marks, strings.TrimSuffix(h.Mark, releasedSuffix))
}

// isStoreClosed reports whether the process that served the module has closed the module's store.
func (h Home) isStoreClosed() bool { return strings.HasSuffix(h.Mark, closedSuffix) }

// validate returns an error if a name or the address of the home is malformed.
func (h Home) validate() error {
	for _, s := range [...]string{h.Module, h.StoreID, h.Mark, h.Node, h.Boot} {
		if err := validateName(s); err != nil {
			return fmt.Errorf("home: %w", err)
		}
	}
	return validateAddr(h.Addr)
}
