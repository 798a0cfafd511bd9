package admin

import (
	"context"

	"holon/transport/contract"
	"holon/transport/rpc"
)

// The methods between the two nodes of a move. Neither need be an operator: the target takes only the messages that an operator has told it
// to expect, and only from the node that was named.
var (
	MethodMoveMessage = contract.Method[MoveMessage, MoveAck]{Name: "node.move", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
	MethodMoveQuery   = contract.Method[MoveQuery, MoveQueryReply]{Name: "node.moved", Idempotent: true, Looks: true, Callers: []contract.Caller{contract.Node}}
)

// MovePeers calls those methods on other nodes.
type MovePeers struct {
	Send  func(ctx context.Context, node string, m MoveMessage) (MoveAck, error)
	Query func(ctx context.Context, node string, q MoveQuery) (MoveQueryReply, error)
}

// NewMovePeers binds the methods to a link.
func NewMovePeers(l rpc.Link) MovePeers {
	return MovePeers{Send: rpc.BindAt(l, MethodMoveMessage), Query: rpc.BindAt(l, MethodMoveQuery)}
}

// The paths at which the node that got a MoveRequest reaches the source and the target, as an operator.
const (
	MoveOfferPath  = "/move/offer"  // source: MoveRequest, returns MoveOffer
	MoveExpectPath = "/move/expect" // target: MoveExpectation, returns MovePlan
	MoveBeginPath  = "/move/begin"  // source: MovePlan, returns it
	MoveAdoptPath  = "/move/adopt"  // target, where there is no source: MoveRequest, returns MovePlan
)

// MoveOffer is what the source says of a module, for the target to check.
type MoveOffer struct {
	Module  string `json:"module"`
	From    string `json:"from"`
	Release string `json:"release"`
	// Engine is as in MovePlan.
	Engine  string `json:"engine"`
	StoreID string `json:"store_id,omitempty"`
	Bytes   int64  `json:"bytes"`
	Stopped bool   `json:"stopped,omitempty"`
	// Migrations has the last one that the source knows, for the module and each part of its store.
	Migrations map[string]int64 `json:"migrations,omitempty"`
	// Settings are those of the module, its outlets and its inlets, with secrets hidden.
	Settings map[string]string `json:"settings,omitempty"`
	// NodeSettings are those of the continuous backup and of the delivery of events. BackedUp says that holon backup has been used on the node.
	NodeSettings map[string]string `json:"node_settings,omitempty"`
	BackedUp     bool              `json:"backed_up,omitempty"`
	// SyncMS is how long the source's disk takes to sync, and CallMS how long a call to the target takes.
	SyncMS float64 `json:"sync_ms"`
	CallMS float64 `json:"call_ms"`
	// Running is the plan of this very move, if it is under way. The other fields are empty then.
	Running *MovePlan `json:"running,omitempty"`
}

// MoveExpectation has the target check an offer and, unless ID is empty, accept the messages of that move.
type MoveExpectation struct {
	ID    string    `json:"id,omitempty"`
	Offer MoveOffer `json:"offer"`
}

// MoveMessageKind is what a MoveMessage says.
type MoveMessageKind string

// The kinds of a MoveMessage.
const (
	MessagePages    MoveMessageKind = "pages"  // write these pages
	MessageSync     MoveMessageKind = "sync"   // write and sync them: the hold may follow
	MessageLast     MoveMessageKind = "last"   // write them, and record that the copy is whole
	MessageHandOver MoveMessageKind = "given"  // the module is yours
	MessageCancel   MoveMessageKind = "cancel" // the source keeps the module
)

// MoveMessage goes from the source to the target. It may arrive late, or twice.
type MoveMessage struct {
	ID     string          `json:"id"`
	Module string          `json:"module"`
	Kind   MoveMessageKind `json:"kind"`
	// Seq numbers the messages of the first three kinds from 1.
	Seq int64 `json:"seq,omitempty"`
	// Pages is the size of the file. Data has the pages with these Numbers, one after the other.
	PageSize    int      `json:"page_size,omitempty"`
	PageCount   uint32   `json:"pages,omitempty"`
	PageNumbers []uint32 `json:"numbers,omitempty"`
	Data        []byte   `json:"data,omitempty"`
	// RemainingBytes is how many bytes still wait at the source.
	RemainingBytes int64 `json:"left,omitempty"`
}

// MoveAck answers a MoveMessage. Its fields are for a message that makes the target start the module.
type MoveAck struct {
	// Starting says that the target is still at work, and wants the message again.
	Starting bool `json:"starting,omitempty"`
	// StartError is why the module, which the target has taken, does not run there.
	StartError string `json:"start_error,omitempty"`
}

// MoveQuery asks a node what has become of a move.
type MoveQuery struct {
	ID     string `json:"id"`
	Module string `json:"module"`
}

// MoveQueryReply has at most one of its flags set. A node that knows neither the move nor the module sets none.
type MoveQueryReply struct {
	// Pending says that the node leads the move and has not decided yet.
	Pending bool `json:"pending,omitempty"`
	// HandedOver says that the node has recorded the hand-over.
	HandedOver bool `json:"given,omitempty"`
	// RunsModule says that the node has not given the module in this move and runs it, with the store of StoreID.
	RunsModule bool   `json:"has,omitempty"`
	StoreID    string `json:"store_id,omitempty"`
}
