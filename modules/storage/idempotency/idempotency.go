// Package idempotency lets a method keep its reply by an idempotency key, so that a repeated request gets the first reply and changes
// nothing. A constructor of a module with a database takes a *[Store], and the method calls [Do], sometimes after [Find].
//
// The reply is stored whole, instead of being rebuilt from the module's data. A repeated request thus gets the same reply even if the
// data or its format has changed since. The cost is one row for each request with an idempotency key, kept for [TTL]. For an order, that
// row has about 300 bytes.
//
// A method gets the idempotency key in a contract.Once, from one of these sources:
//   - A typed route with Keyed passes web.OnceOf(ctx).
//   - An HTML form has a hidden field with a random value, and its handler passes contract.Once{Key: r.FormValue("key")}.
//   - Another module passes the idempotency key of its own request, or the ID of the thing that its event is about.
package idempotency

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"holon/modules/storage/internal/writeflag"
	"holon/transport/contract"
	"holon/transport/payload"
	"holon/transport/status"
)

// TTL is how long a repeated request gets the stored reply of the first one.
const TTL = 24 * time.Hour

// Do runs change in a transaction of the module, at most once for each idempotency key. If a request with the same key has already
// succeeded, Do returns that request's reply instead, and replayed is true. Without a key, Do only runs the transaction.
//
// Keys are separate for each user and each operation, which is a name such as "cart.add". All anonymous requests count as one user, so
// their keys must be random. A key that returns with another Fingerprint fails with status.Invalid.
//
// The rules of storage.Transact apply to change: it passes its context to each statement, may run more than once, and cannot call other
// modules. The reply is stored in the same transaction, so neither exists without the other. A request that has failed runs again.
func Do[Reply any](ctx context.Context, s *Store, operation string, once contract.Once, change func(context.Context) (Reply, error),
) (reply Reply, replayed bool, err error) {
	var none Reply
	if len(once.Key) > contract.MaxOnceKey {
		return none, false, status.New(status.Invalid, "", "the idempotency key is over %d bytes", contract.MaxOnceKey)
	}
	writeErr := s.queries.Write(writeflag.RunsTwiceInTests.Set(ctx), func(ctx context.Context, _ statements) (err error) {
		if reply, err = change(ctx); err != nil || once.Key == "" {
			return err
		}
		return s.put(ctx, operation, once, reply)
	})
	if writeErr == nil {
		return reply, false, nil
	}
	if status.CodeOf(writeErr) == status.DeadlineExceeded {
		return none, false, writeErr // the change may have committed ("outcome_unknown"), and an error of the lookup would wrongly deny that
	}
	// Most keys are new, so the lookup happens only after the transaction has failed. A client that repeats a request thus gets the
	// first reply, even if the request would be rejected now. Of two concurrent requests, the second finds the reply of the first.
	if reply, replayed, err = Find[Reply](ctx, s, operation, once); err != nil || replayed {
		return reply, replayed, err
	}
	return none, false, writeErr
}

// Find returns the reply that [Do] has stored for a key, if there is one. Call it first in a method that does other work before Do,
// such as calls of other modules.
func Find[Reply any](ctx context.Context, s *Store, operation string, once contract.Once) (reply Reply, found bool, err error) {
	if once.Key == "" {
		return reply, false, nil
	}
	var fingerprint, encoded []byte
	err = s.readDurable(ctx, func(ctx context.Context, q statements) error {
		return q.find.QueryRowContext(ctx, contract.PrincipalOf(ctx).Subject, operation, once.Key, s.now().Add(-TTL).UnixMicro()).Scan(&fingerprint, &encoded)
	})
	switch {
	case errors.Is(err, sql.ErrNoRows):
		return reply, false, nil
	case err != nil:
		return reply, false, err
	case !bytes.Equal(fingerprint, once.Fingerprint):
		return reply, false, status.New(status.Invalid, "idempotency_key_reused", "this Idempotency-Key was used for another request").
			With(status.DetailHint, "use a new key for a new request")
	}
	if err := payload.Unmarshal(encoded, &reply); err != nil {
		return reply, false, fmt.Errorf("decode the stored reply for key %q: %w", once.Key, err)
	}
	return reply, true, nil
}
