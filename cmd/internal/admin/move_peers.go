package admin

import (
	"context"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

// The methods that two nodes call on each other while a module moves from the source node to the target node. Neither node needs the
// right to command other nodes. Instead, an operator first registers the move at the target with a [PrepareMoveRequest]. The target
// accepts messages only for that move, and only from its source.
var (
	MethodMoveMessage = contract.Method[MoveMessage, MoveAck]{Name: "node.move", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
	MethodMoveQuery   = contract.Method[MoveOutcomeRequest, MoveOutcomeReply]{Name: "node.moved", Idempotent: true, OpenToAllNodes: true, Callers: []contract.Caller{contract.Node}}
)

// MovePeerClient is the client with which a node calls the other node while a module moves between them.
type MovePeerClient struct {
	Send  func(ctx context.Context, node string, m MoveMessage) (MoveAck, error)
	Query func(ctx context.Context, node string, q MoveOutcomeRequest) (MoveOutcomeReply, error)
}

// NewMovePeerClient returns a MovePeerClient that sends its calls over the given RPC link.
func NewMovePeerClient(link rpc.Link) MovePeerClient {
	return MovePeerClient{Send: dispatch.BindAt(link, MethodMoveMessage), Query: dispatch.BindAt(link, MethodMoveQuery)}
}

// The admin paths that set up the move of a module. The node that received the MoveRequest calls them on the source and target nodes.
// That node needs the right to command other nodes.
const (
	MoveOfferPath  = "/move/offer"  // on the source: takes a MoveRequest, returns a MoveOffer
	MoveExpectPath = "/move/expect" // on the target: takes a PrepareMoveRequest, returns a MovePlan
	MoveBeginPath  = "/move/begin"  // on the source: takes and returns a MovePlan
	MoveAdoptPath  = "/move/adopt"  // on the target, if there is no source: takes a MoveRequest, returns a MovePlan
)

// MoveOffer describes a module that a source node is about to move. The target node checks the description before the move begins.
type MoveOffer struct {
	Module  string `json:"module"`
	From    string `json:"from"`
	Release string `json:"release"`
	// Engine is "file" for SQLite, "none" for a module without data, or the address of the PostgreSQL server.
	Engine  string `json:"engine"`
	StoreID string `json:"store_id,omitempty"`
	Bytes   int64  `json:"bytes"`
	Stopped bool   `json:"stopped,omitempty"`
	// Migrations has the number of the newest schema migration on the source node. There is an entry for the module's own tables, and
	// for each component that keeps tables in the same database.
	Migrations map[string]int64 `json:"migrations,omitempty"`
	// Settings has the settings of the module and of its broker connections, with secrets hidden.
	Settings map[string]string `json:"settings,omitempty"`
	// NodeSettings has the source's settings for the continuous backup, event delivery and mail. BackedUp is true if `holon backup` has
	// been used on the source.
	NodeSettings map[string]string `json:"node_settings,omitempty"`
	BackedUp     bool              `json:"backed_up,omitempty"`
	// SyncMS is how long the source's disk takes to sync, and CallMS how long a call to the target takes.
	SyncMS float64 `json:"sync_ms"`
	CallMS float64 `json:"call_ms"`
	// Running is set if the requested move is already running. The other fields are then empty.
	Running *MovePlan `json:"running,omitempty"`
}

// PrepareMoveRequest prepares the target node for a module that will move there. The target checks that it can run the offered module.
// If the request has a move ID, the target then accepts the messages of that move.
type PrepareMoveRequest struct {
	ID     string         `json:"id,omitempty"`
	Offer  MoveOffer      `json:"offer"`
	Accept AcceptedLosses `json:"accept,omitempty"`
}

// MoveMessageKind says what the node that receives a moving module must do with a [MoveMessage].
type MoveMessageKind string

// The kinds of a MoveMessage.
const (
	MessagePages    MoveMessageKind = "pages"  // write the pages
	MessageSync     MoveMessageKind = "sync"   // write the pages and sync the file, because the source may hold calls next
	MessageLast     MoveMessageKind = "last"   // write the pages, and record that the copy is complete
	MessageHandOver MoveMessageKind = "given"  // take over the module
	MessageCancel   MoveMessageKind = "cancel" // abandon the move, because the source keeps the module
)

// MoveMessage carries database pages or an instruction to the node that receives a moving module. A message may arrive late, or twice.
type MoveMessage struct {
	ID     string          `json:"id"`
	Module string          `json:"module"`
	Kind   MoveMessageKind `json:"kind"`
	// Seq numbers the messages that carry database pages, starting at 1.
	Seq int64 `json:"seq,omitempty"`
	// PageSize is in bytes, and PageCount is the size of the whole file in pages. Data is the concatenated content of the pages in
	// PageNumbers.
	PageSize    int      `json:"page_size,omitempty"`
	PageCount   uint32   `json:"pages,omitempty"`
	PageNumbers []uint32 `json:"numbers,omitempty"`
	Data        []byte   `json:"data,omitempty"`
	// RemainingBytes is how much the source still has to send.
	RemainingBytes int64 `json:"left,omitempty"`
}

// MoveAck is the target node's reply to a [MoveMessage]. It is empty unless the message made that node start the moved module.
type MoveAck struct {
	// Starting is true if the module is still starting. The source must then repeat the message.
	Starting bool `json:"starting,omitempty"`
	// StartError is set if the target has taken over the module but could not start it.
	StartError string `json:"start_error,omitempty"`
}

// MoveOutcomeRequest requests the outcome of a module's move from the other node involved.
type MoveOutcomeRequest struct {
	ID     string `json:"id"`
	Module string `json:"module"`
}

// MoveOutcomeReply says how a module's move ended, according to the queried node. At most one of its booleans is true. A node that
// neither has a record of the move nor runs the module sets none.
type MoveOutcomeReply struct {
	// Pending is true if the node is the source of the move, and has not decided yet whether to give up the module.
	Pending bool `json:"pending,omitempty"`
	// HandedOver is true if the node has recorded that the move's target now owns the module.
	HandedOver bool `json:"given,omitempty"`
	// RunsModule is true if the queried node runs the module, and did not give it up in this move. StoreID then identifies the
	// module's database.
	RunsModule bool   `json:"has,omitempty"`
	StoreID    string `json:"store_id,omitempty"`
}
