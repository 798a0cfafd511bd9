package events

import (
	"cmp"
	"context"
	"errors"

	"github.com/ThreeDotsLabs/watermill/message"
)

// Repeat is a middleware for tests. It runs an event's preparation and handler, rolls the transaction back, and runs both again, as after a
// crash just before the commit. A correct subscriber has the same effect as without it. Other middleware sees one attempt.
func Repeat(next message.HandlerFunc) message.HandlerFunc {
	return func(m *message.Message) ([]*message.Message, error) {
		if w, ok := m.Context().Value(middlewareCallKey{}).(*middlewareCall); ok {
			w.repeat.Store(true)
		}
		return next(m)
	}
}

var errRolledBack = errors.New("rolled back by events.Repeat")

// attemptAndRollBack is an attempt whose commit is lost. It joins no batch, which would be rolled back with it.
func (jr *jobRunner) attemptAndRollBack(ctx context.Context, j *job, r Receipt, e *Event, handler Handler) error {
	if handler.prepare != nil {
		if err := jr.prepare(ctx, j, e, handler); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), jr.intake.params.Settings.Timeout)
	defer cancel()
	a := &jr.intake.writer
	err := a.runAlone(ctx, &pendingEffect{effect: Effect{Receipt: r, Run: func(ctx context.Context) error {
		_, err := a.watchdog.run(ctx, r, func(ctx context.Context) error { return handler.handle(ctx, e) })
		return cmp.Or(err, errRolledBack)
	}}})
	if errors.Is(err, errRolledBack) {
		return nil
	}
	return err
}
