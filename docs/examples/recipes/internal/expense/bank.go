package expense

import (
	"context"
	"sync"
)

// bank stands for the client of a bank, which books one request for each idempotency key.
type bank struct {
	mu       sync.Mutex
	isBooked map[string]bool
	// actions has the booked actions of each expense.
	actions map[string][]string
}

func newBank() *bank {
	return &bank{isBooked: make(map[string]bool), actions: make(map[string][]string)}
}

// Post books an action, unless the idempotency key is known.
func (b *bank) Post(_ context.Context, idempotencyKey, action string, e Expense) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.isBooked[idempotencyKey] {
		b.isBooked[idempotencyKey] = true
		b.actions[e.ID] = append(b.actions[e.ID], action)
	}
	return nil
}

func (b *bank) actionsOf(expense string) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.actions[expense]
}
