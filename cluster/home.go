package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/runtime/peers/trust"
)

// Home records which node has a module's database on its own disk. That node is called the module's home, and the database its store.
type Home struct {
	Module string `json:"module"`
	// StoreID identifies the module's database. The id is saved in the database, so every copy has the same id.
	StoreID string `json:"store"`
	// Settled is when a node first began to serve the module from this database, in whole microseconds. It breaks ties: of two
	// databases with the same priority (Epoch), the cluster uses the older.
	Settled time.Time `json:"settled"`
	// Node, Boot and Addr identify the process that has the module's database, or had it last. Boot is a UUID that is new for each
	// start of a process.
	Node string `json:"node"`
	Boot string `json:"boot"`
	Addr string `json:"addr"`
	// Epoch is the priority of this database. If nodes have different databases for one module, the highest value wins. A module's
	// first database has 0. A database that deliberately replaces another normally gets the Unix time of the replacement, in seconds.
	Epoch uint32 `json:"epoch"`
	// Mark is a unique version ID that serves to detect outdated copies of the database. A node writes a new ID into the database when
	// it begins to serve it, closes it or hands it over. A copy without the latest ID is outdated. Each ID begins with the boot id of
	// the process that wrote it.
	Mark string `json:"mark"`
	// Turn is the sequence number of this record among the records about the same database. It grows each time a node begins to serve
	// the database, closes it or hands it over.
	Turn uint32 `json:"turn"`
	// Proof is the signature of this record, made by the node that the record names. It prevents forgery by the nodes that forward the
	// record. It is empty in clusters that do not sign these records.
	Proof trust.Proof `json:"proof,omitempty"`
	// Chain holds the intermediate CA certificates, if any, that are needed to verify this record's signature.
	Chain trust.Proof `json:"chain,omitempty"`
}

// comparePrecedence decides between two conflicting records of where one module's data is. The result is negative if h wins against o. The order
// is total, so all nodes choose the same winner, in whatever order they receive the records.
func (h Home) comparePrecedence(o Home) int {
	return cmp.Or(
		h.compareDatabasePrecedence(o),
		cmp.Compare(o.Turn, h.Turn),
		strings.Compare(h.Boot, o.Boot),
		strings.Compare(h.Mark, o.Mark),
		strings.Compare(h.Node, o.Node),
		strings.Compare(h.Addr, o.Addr),
	)
}

// compareDatabasePrecedence decides between two different databases of one module, regardless of which nodes have them. The result is negative if
// the database of h wins.
func (h Home) compareDatabasePrecedence(o Home) int {
	return cmp.Or(
		cmp.Compare(o.Epoch, h.Epoch),
		h.Settled.Compare(o.Settled),
		strings.Compare(h.StoreID, o.StoreID),
	)
}

// isSameProcess reports whether h and o name the same process: the same node with the same boot id.
func (h Home) isSameProcess(o Home) bool { return h.Node == o.Node && h.Boot == o.Boot }

// showsClaimSucceeded reports whether the record h shows that claim, a node's request to serve the module, has succeeded. A process may hand
// a module over and then request it again. The record of that hand-over does not resolve the later request.
func (h Home) showsClaimSucceeded(claim Home) bool {
	return h.isSameProcess(claim) && (!h.isDatabaseHandedOver() || h.comparePrecedence(claim) < 0)
}

// makeSuccessorOf makes h the successor of previous, an earlier record about the same database. h inherits the database's priority
// (Epoch) and gets the next sequence number (Turn). It keeps the earlier of the two times of first use (Settled).
func (h *Home) makeSuccessorOf(previous Home) {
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
	// closedSuffix is appended to the version ID in a module's database when the node closes the database cleanly.
	closedSuffix = ".closed"
	// releasedSuffix is appended to the version ID in a module's database when the node hands the database over to another node. It
	// ends in closedSuffix, because the database is closed too.
	releasedSuffix = ".given" + closedSuffix
	// provisionalTag is added to the version ID in a restored database if the node began to serve it before any peer had responded.
	// Another node may still have newer data.
	provisionalTag = ".provisional"
)

func (h Home) isUnconfirmedBackupRestore() bool { return strings.Contains(h.Mark, provisionalTag) }

// isDatabaseHandedOver reports whether the process that served the module has handed its database over to another node. The process may
// still be alive.
func (h Home) isDatabaseHandedOver() bool { return strings.HasSuffix(h.Mark, releasedSuffix) }

// isUpToDateCopy reports whether a copy of the module's database is up to date, given the version IDs that nodes have written into the
// copy. The copy must have the latest ID, h.Mark. If a node handed the database over without writing a new ID, that node's previous ID
// is enough.
func (h Home) isUpToDateCopy(versionIDsInCopy []string) bool {
	return slices.Contains(versionIDsInCopy, h.Mark) || slices.Contains(versionIDsInCopy, strings.TrimSuffix(h.Mark, releasedSuffix))
}

// isDatabaseClosed reports whether the process that served the module has closed the module's database.
func (h Home) isDatabaseClosed() bool { return strings.HasSuffix(h.Mark, closedSuffix) }

// validate returns an error if one of the record's names, its ids or its address is malformed.
func (h Home) validate() error {
	for _, s := range [...]string{h.Module, h.StoreID, h.Mark, h.Node, h.Boot} {
		if err := validateName(s); err != nil {
			return fmt.Errorf("home: %w", err)
		}
	}
	return validateAddr(h.Addr)
}
