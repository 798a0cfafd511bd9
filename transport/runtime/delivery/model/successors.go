package model

import (
	"context"
	"sync/atomic"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Successors are the next events of a message's event key, in order. They are attached to the message, so that nothing on the way can
// separate or reorder them. The consumer may commit the first few in the message's transaction, if its module shares commits.
//
// A successor cannot fail. If it is not committed, it stays in the relay's queue, and later gets a message of its own.
type Successors struct {
	Messages []*message.Message
	// Started is set before the handler of any successor runs.
	Started atomic.Bool
	// Committed counts the successors that are known to be committed, together with the event of the message.
	Committed atomic.Uint32
}

type successorsKey struct{}

// AttachSuccessors adds successors to the context of m.
func AttachSuccessors(m *message.Message, successors []*message.Message) *Successors {
	s := &Successors{Messages: successors}
	m.SetContext(context.WithValue(m.Context(), successorsKey{}, s))
	return s
}

// SuccessorsOf returns the successors in a message's context, or nil.
func SuccessorsOf(ctx context.Context) *Successors {
	s, _ := ctx.Value(successorsKey{}).(*Successors)
	return s
}
