package core

import (
	"bytes"
	"context"
	"errors"
	"time"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/status"
)

// ResponseTTL is how long a repeated request gets the stored response of the first one.
const ResponseTTL = 24 * time.Hour

// ScopedIdempotencyKey is an idempotency key together with the user (Subject) and the operation that it was used for. Other users and
// other operations can use the same Key without a conflict.
type ScopedIdempotencyKey struct {
	Subject, Operation, Key string
}

// StoredResponse is the response to a request with an idempotency key. Only successful responses are stored. A request that failed
// runs again, because the reason for the failure may be gone.
type StoredResponse struct {
	ScopedIdempotencyKey
	Fingerprint []byte
	Order       order.Order
	StoredAt    time.Time
}

// idempotentRequest has all that is needed to recognise a repeated request. Key is empty if the caller sent none.
type idempotentRequest struct {
	contract.Once
	scope ScopedIdempotencyKey
	// principal is the authenticated caller. A stored response is returned only if this caller may still see the order.
	principal contract.Principal
}

func newIdempotentRequest(p contract.Principal, operation string, o contract.Once) (idempotentRequest, error) {
	if len(o.Key) > contract.MaxOnceKey {
		return idempotentRequest{}, status.New(status.Invalid, "", "the idempotency key is over %d bytes", contract.MaxOnceKey)
	}
	return idempotentRequest{Once: o, principal: p, scope: ScopedIdempotencyKey{Subject: p.Subject, Operation: operation, Key: o.Key}}, nil
}

// runOncePerIdempotencyKey runs change in a transaction, at most once for each idempotency key. If a request with the same key has
// already succeeded, it returns that request's response instead.
//
// The response is stored in the same transaction as the change, so neither exists without the other. A key can have only one response.
// Of two concurrent requests, the second is rolled back and then finds the response of the first.
//
// Most keys are new, so the search for a stored response happens only after the transaction has failed. A client that repeats a
// request thus gets the first result, even if the request would be rejected now.
//
// There is no search after an error with the code DeadlineExceeded. That code includes "outcome_unknown", which package storage
// returns if PostgreSQL did not confirm a commit. The change may have been stored in that case, so the client must get this error
// unchanged.
func (c *Core) runOncePerIdempotencyKey(ctx context.Context, request idempotentRequest, change func(context.Context, Tables) (order.Order, error)) (order.Result, error) {
	var result order.Result
	updateErr := c.store.Update(ctx, func(ctx context.Context, tables Tables) error {
		after, err := change(ctx, tables)
		if err != nil {
			return err
		}
		result = order.Result{Order: after}
		if request.Key == "" {
			return nil
		}
		now := c.timestamp()
		stored, err := tables.PutResponse(ctx, StoredResponse{ScopedIdempotencyKey: request.scope, Fingerprint: request.Fingerprint, Order: after, StoredAt: now}, now.Add(-ResponseTTL))
		if err == nil && !stored {
			err = errDuplicateKey
		}
		return err
	})
	if updateErr == nil {
		return result, nil
	}
	if status.CodeOf(updateErr) == status.DeadlineExceeded {
		return order.Result{}, updateErr // the change may have committed, and an error of the lookup would wrongly deny that
	}
	if earlier, err := c.findStoredResponse(ctx, request); err != nil || earlier.Replayed {
		return earlier, err
	}
	return order.Result{}, toStatusError(updateErr)
}

// errDuplicateKey rolls back a change whose idempotency key already has a stored response. The client normally gets the stored
// response instead of this error. The error reaches the client only if the response disappears before it is read.
var errDuplicateKey = status.New(status.Unavailable, "", "another request with this Idempotency-Key is being rolled back; try again").
	With(status.DetailRetryAfter, "1")

// findStoredResponse returns the stored response for the request's key, with Replayed set, or the zero Result if there is none. It
// fails if the key was used for a different request.
func (c *Core) findStoredResponse(ctx context.Context, request idempotentRequest) (order.Result, error) {
	if request.Key == "" {
		return order.Result{}, nil
	}
	var response StoredResponse
	err := c.store.ViewDurable(ctx, func(ctx context.Context, tables Tables) (err error) {
		response, err = tables.Response(ctx, request.scope)
		return err
	})
	switch {
	case errors.Is(err, ErrNotFound), err == nil && c.timestamp().Sub(response.StoredAt) > ResponseTTL:
		return order.Result{}, nil
	case err != nil:
		return order.Result{}, err
	case !bytes.Equal(response.Fingerprint, request.Fingerprint):
		return order.Result{}, status.New(status.Invalid, "idempotency_key_reused",
			"this Idempotency-Key was used for another request").
			With(status.DetailHint, "use a new key for a new request")
	}
	if err := requireOwnerOrAdmin(request.principal, response.Order); err != nil {
		return order.Result{}, err
	}
	return order.Result{Order: response.Order, Replayed: true}, nil
}

// cleanupBatchSize limits how many expired responses one transaction removes, so that the cleanup does not delay new orders for long.
const cleanupBatchSize = 500

// RemoveExpiredResponses removes the stored responses that are older than ResponseTTL.
func (c *Core) RemoveExpiredResponses(ctx context.Context) error {
	for {
		var removed int
		err := c.store.Update(ctx, func(ctx context.Context, tables Tables) (err error) {
			removed, err = tables.RemoveResponses(ctx, c.timestamp().Add(-ResponseTTL), cleanupBatchSize)
			return err
		})
		if err != nil || removed < cleanupBatchSize {
			return err
		}
	}
}
