package admin

import (
	"context"

	"holon/transport/contract"
	"holon/transport/rpc"
)

// The methods that the source and the target of a move call on each other. Neither node needs operator rights. The target accepts
// messages only for a move that an operator has registered with a [MoveExpectation], and only from the source named there.
var (
	MethodMoveMessage = contract.Method[MoveMessage, MoveAck]{Name: "node.move", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodMoveQuery   = contract.Method[MoveQuery, MoveQueryReply]{Name: "node.moved", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
)

// MovePeers calls MethodMoveMessage and MethodMoveQuery on other nodes.
type MovePeers struct {
	Send  func(ctx context.Context, node string, m MoveMessage) (MoveAck, error)
	Query func(ctx context.Context, node string, q MoveQuery) (MoveQueryReply, error)
}

// NewMovePeers returns a MovePeers that calls through the link.
func NewMovePeers(l rpc.Link) MovePeers {
	return MovePeers{Send: rpc.BindAt(l, MethodMoveMessage), Query: rpc.BindAt(l, MethodMoveQuery)}
}

// The paths that the node which received a MoveRequest calls on the source and the target. They need operator rights.
const (
	MoveOfferPath  = "/move/offer"  // on the source: takes a MoveRequest, returns a MoveOffer
	MoveExpectPath = "/move/expect" // on the target: takes a MoveExpectation, returns a MovePlan
	MoveBeginPath  = "/move/begin"  // on the source: takes and returns a MovePlan
	MoveAdoptPath  = "/move/adopt"  // on the target, if there is no source: takes a MoveRequest, returns a MovePlan
)

// MoveOffer is the source's description of a module. The target checks it before the move begins.
type MoveOffer struct {
	Module  string `json:"module"`
	From    string `json:"from"`
	Release string `json:"release"`
	// Engine has the same values as MovePlan.Engine.
	Engine  string `json:"engine"`
	StoreID string `json:"store_id,omitempty"`
	Bytes   int64  `json:"bytes"`
	Stopped bool   `json:"stopped,omitempty"`
	// Migrations has the number of the source's newest migration, for the module and for each part of its store.
	Migrations map[string]int64 `json:"migrations,omitempty"`
	// Settings has the settings of the module, its outlets and its inlets, with secrets hidden.
	Settings map[string]string `json:"settings,omitempty"`
	// NodeSettings has the source's settings for the continuous backup and for event delivery. BackedUp is true if `holon backup` has
	// been used on the source.
	NodeSettings map[string]string `json:"node_settings,omitempty"`
	BackedUp     bool              `json:"backed_up,omitempty"`
	// SyncMS is how long the source's disk takes to sync, and CallMS how long a call to the target takes.
	SyncMS float64 `json:"sync_ms"`
	CallMS float64 `json:"call_ms"`
	// Running is set if the requested move is already running. The other fields are then empty.
	Running *MovePlan `json:"running,omitempty"`
}

// MoveExpectation makes the target check an offer. Unless ID is empty, the target then accepts the messages of that move.
type MoveExpectation struct {
	ID    string    `json:"id,omitempty"`
	Offer MoveOffer `json:"offer"`
}

// MoveMessageKind says what the target must do with a [MoveMessage].
type MoveMessageKind string

// The kinds of a MoveMessage.
const (
	MessagePages    MoveMessageKind = "pages"  // write the pages
	MessageSync     MoveMessageKind = "sync"   // write the pages and sync the file, because the source may hold calls next
	MessageLast     MoveMessageKind = "last"   // write the pages, and record that the copy is complete
	MessageHandOver MoveMessageKind = "given"  // take over the module
	MessageCancel   MoveMessageKind = "cancel" // abandon the move, because the source keeps the module
)

// MoveMessage is a message from the source of a move to its target. It may arrive late, or twice.
type MoveMessage struct {
	ID     string          `json:"id"`
	Module string          `json:"module"`
	Kind   MoveMessageKind `json:"kind"`
	// Seq numbers the messages that carry pages, starting at 1.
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

// MoveAck is the reply to a [MoveMessage]. Its fields are set only if the message makes the target start the module.
type MoveAck struct {
	// Starting is true if the module is still starting. The source must then repeat the message.
	Starting bool `json:"starting,omitempty"`
	// StartError is set if the target has taken over the module but could not start it.
	StartError string `json:"start_error,omitempty"`
}

// MoveQuery requests the outcome of a move from another node.
type MoveQuery struct {
	ID     string `json:"id"`
	Module string `json:"module"`
}

// MoveQueryReply is the reply to a [MoveQuery]. At most one flag is set. None is set if the node has neither the move nor the module.
type MoveQueryReply struct {
	// Pending is true if the node is the source of the move and has not decided on the hand-over yet.
	Pending bool `json:"pending,omitempty"`
	// HandedOver is true if the node has recorded the hand-over.
	HandedOver bool `json:"given,omitempty"`
	// RunsModule is true if the node did not hand the module over in this move, and runs it. StoreID then identifies its store.
	RunsModule bool   `json:"has,omitempty"`
	StoreID    string `json:"store_id,omitempty"`
}
