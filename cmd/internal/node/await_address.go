package node

import (
	"context"
	"errors"
	"time"

	"golang.org/x/time/rate"

	"holon/cmd/internal/address"
	"holon/cmd/internal/settings"
)

// awaitAddress gives the settings the node's address. It waits for a name that DNS does not have yet, until a signal.
func (l *life) awaitAddress(ctx context.Context) (stopped bool, err error) {
	s, say := l.settings, rate.Sometimes{First: 1, Interval: 30 * time.Second}
	for err = s.FindAddress(ctx); errors.Is(err, address.ErrNotYet); err = s.FindAddress(ctx) {
		say.Do(func() {
			l.log.Warn("waiting for DNS to have the name that this node listens on", "err", err, "hint", settings.ListenAdvice)
		})
		select {
		case <-time.After(time.Second):
		case <-l.signals:
			return true, nil
		case <-ctx.Done():
			return true, nil
		}
	}
	switch found := s.Found; {
	case len(found.Others) > 0:
		l.log.Warn("chose one of several addresses for this node", "addr", found.Addr.String(), "why", found.Why, "others", address.List(found.Others),
			"hint", settings.ListenAdvice)
	case found.Addr.IsValid():
		l.log.Info("found this node's address", "addr", found.Addr.String(), "why", found.Why)
	}
	return false, err
}
