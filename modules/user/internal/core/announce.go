package core

import (
	"context"
	"errors"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// Publisher tells others what has happened.
type Publisher interface {
	// Publish adds a fact to the transaction that ctx belongs to: it is kept, and then reaches everybody who listens, or
	// undone with it. Whoever gets an error returns it.
	Publish(ctx context.Context, f contract.Fact) error
}

// Present returns what others know of these accounts, as it is now.
func (c *Core) Present(ctx context.Context, ids []string) (facts []contract.Fact, err error) {
	err = c.store.View(ctx, func(ctx context.Context, rows Rows) error {
		facts = nil
		for _, id := range ids {
			switch a, err := rows.Account(ctx, id); {
			case err == nil:
				facts = append(facts, user.WasUpdated.Fact(user.Changed{ID: id, Version: a.Version, At: a.UpdatedAt}))
			case !errors.Is(err, ErrNotFound):
				return err
			}
		}
		return nil
	})
	return facts, err
}

// announce tells that an account has come to a version.
func (c *Core) announce(ctx context.Context, t contract.Topic[user.Changed], id string, version int64, at time.Time) error {
	return c.facts.Publish(ctx, t.Fact(user.Changed{ID: id, Version: version, At: at}))
}
