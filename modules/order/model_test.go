package order_test

import (
	"context"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"holon/modules/order"
	"holon/transport/contract"
	"holon/transport/status"
)

// storedResponse is the response that the model has stored for a key.
type storedResponse struct {
	fingerprint string
	order       order.Order
}

// machine runs the module and its model side by side.
type machine struct {
	s     order.Service
	root  context.Context
	ctxOf func(subject string) context.Context
	owner string

	ids       []string // of the owner's orders, oldest first
	orders    map[string]order.Order
	responses map[string]storedResponse // by operation and key
}

// once draws one of a few idempotency keys, or none, and adds the request's fingerprint.
func (m *machine) once(t *rapid.T, fingerprint string) contract.Once {
	key := rapid.SampledFrom([]string{"", "a", "b"}).Draw(t, "key")
	if key == "" {
		return contract.Once{}
	}
	return contract.Once{Key: m.owner + key, Fingerprint: []byte(fingerprint)}
}

// expect compares a response with the model. The model predicts a replay, a rejection of the key, or else the result of want.
func (m *machine) expect(t *rapid.T, operation string, o contract.Once, r order.Result, err error, want func() error) {
	kept, used := m.responses[operation+o.Key]
	switch {
	case o.Key != "" && used && kept.fingerprint == string(o.Fingerprint):
		require.NoError(t, err)
		require.Equal(t, order.Result{Order: kept.order, Replayed: true}, r)
		return
	case o.Key != "" && used:
		require.ErrorIs(t, err, status.New(status.Invalid, "idempotency_key_reused", ""))
		return
	}
	if refusal := want(); refusal != nil {
		require.ErrorIs(t, err, refusal)
		return
	}
	require.NoError(t, err)
	require.False(t, r.Replayed)
	m.orders[r.Order.ID] = r.Order
	if o.Key != "" {
		m.responses[operation+o.Key] = storedResponse{string(o.Fingerprint), r.Order}
	}
}
