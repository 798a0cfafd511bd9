package core_test

import (
	"context"
	"sync"

	"holon/modules/order"
	"holon/modules/storage"
	"holon/transport/contract"
	"holon/transport/runtime/calls/callctx"
)

// factRecorder is a publisher that records the events of committed transactions.
type factRecorder struct {
	// fault, if set, returns the error with which publishing an event fails.
	fault func(contract.Fact) error

	mu    sync.Mutex
	facts []contract.Fact
	// perTransaction counts the events of each transaction that had any.
	perTransaction  []int
	lastTransaction any
}

func (n *factRecorder) Publish(ctx context.Context, f contract.Fact) error {
	if n.fault != nil {
		if err := n.fault(f); err != nil {
			return err
		}
	}
	return storage.AfterCommit(ctx, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.facts = append(n.facts, f)
		if tx := callctx.TransactionOf(ctx); tx != n.lastTransaction {
			n.lastTransaction, n.perTransaction = tx, append(n.perTransaction, 0)
		}
		n.perTransaction[len(n.perTransaction)-1]++
	})
}

// take returns the events that were published since its last call.
func (n *factRecorder) take() []contract.Fact {
	n.mu.Lock()
	defer n.mu.Unlock()
	facts := n.facts
	n.facts = nil
	return facts
}

// fact returns the expected event for an order.
func fact(topic string, o order.Order) contract.Fact {
	return contract.Fact{Topic: topic, Schema: 1, Key: o.ID, Version: o.Version, Event: o}
}
