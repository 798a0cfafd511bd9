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

// ResponseTTL is how long a repeat is answered with the first answer.
const ResponseTTL = 24 * time.Hour

// KeyScope is what a key is unique in: one subject's use of one operation.
type KeyScope struct {
	Subject, Operation, Key string
}

// StoredResponse is what a request with a key was answered. Only what was committed is kept: a refusal is found anew, since
// the reason for it may have gone.
type StoredResponse struct {
	KeyScope
	Fingerprint []byte
	Order       order.Order
	StoredAt    time.Time
}

// idempotentRequest is one request's wish not to be done twice.
type idempotentRequest struct {
	contract.Once
	scope KeyScope
	// principal asks. The answer of that time may be about what is not theirs any more, or not this token's to see.
	principal contract.Principal
}

func newIdempotentRequest(p contract.Principal, operation string, o contract.Once) (idempotentRequest, error) {
	if len(o.Key) > contract.MaxOnceKey {
		return idempotentRequest{}, status.New(status.Invalid, "", "the idempotency key is over %d bytes", contract.MaxOnceKey)
	}
	return idempotentRequest{Once: o, principal: p, scope: KeyScope{Subject: p.Subject, Operation: operation, Key: o.Key}}, nil
}

// runOnce runs change in a transaction unless the request was done before; then it returns the answer of that time. The
// answer is written in the change's own transaction, so that there is never one without the other, and its key admits
// only one: of two requests at once the store lets one go first, and the other is undone and finds its answer. Most
// keys are new, so nobody looks before; but whatever a request is refused for, it may have been done before, and
// whoever sends it again learns what became of it even when it could not be made today.
func (c *Core) runOnce(ctx context.Context, request idempotentRequest, change func(context.Context, Rows) (order.Order, error)) (order.Result, error) {
	var result order.Result
	updateErr := c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		after, err := change(ctx, rows)
		if err != nil {
			return err
		}
		result = order.Result{Order: after}
		if request.Key == "" {
			return nil
		}
		now := c.timestamp()
		stored, err := rows.PutResponse(ctx, StoredResponse{KeyScope: request.scope, Fingerprint: request.Fingerprint, Order: after, StoredAt: now}, now.Add(-ResponseTTL))
		if err == nil && !stored {
			err = errDuplicateKey
		}
		return err
	})
	if updateErr == nil {
		return result, nil
	}
	if status.CodeOf(updateErr) == status.DeadlineExceeded {
		return order.Result{}, updateErr // it may have been committed, which an error of the look-up would deny
	}
	earlier, found, err := c.findResponse(ctx, request)
	switch {
	case err != nil:
		return order.Result{}, err
	case found:
		return order.Result{Order: earlier, Replayed: true}, nil
	default:
		return order.Result{}, statusError(updateErr)
	}
}

// errDuplicateKey undoes what was done before. It is seen by nobody, unless the first answer is gone again when it is
// looked for.
var errDuplicateKey = status.New(status.Unavailable, "", "another request with this Idempotency-Key is being rolled back; try again").
	With(status.DetailRetryAfter, "1")

// findResponse looks a key up. The same key with another request is refused.
func (c *Core) findResponse(ctx context.Context, request idempotentRequest) (earlier order.Order, found bool, err error) {
	if request.Key == "" {
		return order.Order{}, false, nil
	}
	var response StoredResponse
	err = c.store.ViewDurable(ctx, func(ctx context.Context, rows Rows) (err error) {
		response, err = rows.Response(ctx, request.scope)
		return err
	})
	switch {
	case errors.Is(err, ErrNotFound), err == nil && c.timestamp().Sub(response.StoredAt) > ResponseTTL:
		return order.Order{}, false, nil
	case err != nil:
		return order.Order{}, false, err
	case !bytes.Equal(response.Fingerprint, request.Fingerprint):
		return order.Order{}, false, status.New(status.Invalid, "idempotency_key_reused",
			"this Idempotency-Key was used for another request").
			With(status.DetailHint, "use a new key for a new request")
	}
	if err := checkVisible(request.principal, response.Order); err != nil {
		return order.Order{}, false, err
	}
	return response.Order, true, nil
}

// cleanupBatchSize is how many answers are removed in one transaction: the writer is shared with those who order.
const cleanupBatchSize = 500

// RemoveExpiredResponses removes answers that are no longer kept.
func (c *Core) RemoveExpiredResponses(ctx context.Context) error {
	for {
		var removed int
		err := c.store.Update(ctx, func(ctx context.Context, rows Rows) (err error) {
			removed, err = rows.RemoveResponses(ctx, c.timestamp().Add(-ResponseTTL), cleanupBatchSize)
			return err
		})
		if err != nil || removed < cleanupBatchSize {
			return err
		}
	}
}
