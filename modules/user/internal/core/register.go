package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"holon/modules/user"
)

// Register makes an account.
func (c *Core) Register(ctx context.Context, r user.RegisterRequest) (user.User, error) {
	for _, err := range []error{checkName(r.Name, user.MaxName), checkEmail(r.Email), checkPassword(r.Password)} {
		if err != nil {
			return user.User{}, err
		}
	}
	// Whoever hears that an address is taken has learnt that it has an account, so that is bounded like a guess.
	try, err := c.guesses.begin(ctx, "", r.Client)
	if err != nil {
		return user.User{}, err
	}
	// The hash is made before the transaction: it takes longer than everything else together.
	hash, err := c.hasher.hash(ctx, r.Password, asker{names: []string{"client " + countable(r.Client)}})
	if err != nil {
		return user.User{}, err
	}
	// A refusal after the insert would reveal that the address is taken, so the limit is checked again before it.
	if _, err := c.guesses.begin(ctx, "", r.Client); err != nil {
		return user.User{}, err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return user.User{}, fmt.Errorf("make an id: %w", err)
	}
	now := c.stamp()
	a := Account{
		ID: id.String(), Name: r.Name, Email: r.Email, PasswordHash: hash, Version: 1, CreatedAt: now, UpdatedAt: now,
	}
	err = c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.Insert(ctx, a); err != nil {
			return err
		}
		if err := c.settings.Mails.Registered(ctx, a, r.Client); err != nil {
			return err
		}
		return c.announce(ctx, user.WasCreated, a.ID, a.Version, a.CreatedAt)
	})
	if errors.Is(err, ErrEmailTaken) {
		err = cmp.Or(try.end(ctx, false), err)
	}
	if err != nil {
		return user.User{}, failure(err)
	}
	return a.public(), nil
}
