package dispatch_test

import (
	"context"
	"reflect"
	"testing"

	dto "github.com/prometheus/client_model/go"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callhash"
	"holon/transport/runtime/calls/keyscope"
	"holon/transport/runtime/encoding/shape"
	"holon/transport/runtime/peers/wire"
)

type (
	chargeV1 struct {
		Cents int
		Once  contract.Once
	}
	chargeV2 struct {
		Cents    int
		Currency string
		Once     contract.Once
	}
	renamedCharge struct {
		Amount int
		Once   contract.Once
	}
)

func (renamedCharge) ConvertFromV1(old chargeV1) renamedCharge {
	return renamedCharge{old.Cents, old.Once}
}

// hashesAt sends a request to a node whose release has the type Read for it and knows chargeV1. It returns the call's hashes on that node.
func hashesAt[Read, Written any](t *testing.T, request Written) callhash.Hashes {
	t.Helper()
	served := contract.Method[Read, callhash.Hashes]{Name: greet.Name, Callers: greet.Callers}
	called := contract.Method[Written, callhash.Hashes]{Name: greet.Name, Callers: greet.Callers}
	history := []shape.Signature{{Method: greet.Name, Request: shape.CBOR.FieldsOf(reflect.TypeFor[chargeV1]())}}
	o := newOwner(t, "owner~b")
	o.newer = contract.Contract{Module: "hello", Major: 1, Methods: []contract.Described{served}}
	require.NoError(t, o.Register(o.newer, rpc.Handle(served, func(ctx context.Context, _ Read) (callhash.Hashes, error) {
		return keyscope.Of(ctx).Request.Hashes(history), nil
	})))
	o.Serve("hello")
	caller := newCallerWithContracts(t, []contract.Contract{{Module: "hello", Major: 1, Methods: []contract.Described{called}}},
		&discovery{instances: []string{o.instance()}}, func(*wire.Conn) {})
	hashes, err := rpc.Bind(caller.For(contract.Gateway), called)(t.Context(), request)
	require.NoError(t, err)
	return hashes
}

// TestRepeatsBetweenMixedReleases compares every pair of calls that callers and callees of two releases can make.
func TestRepeatsBetweenMixedReleases(t *testing.T) {
	t.Parallel()
	const noField = "none"
	type attempt struct {
		cents            int
		currency, callee string
	}
	once := contract.Once{Key: "k"}
	attempts := make(map[attempt]callhash.Hashes)
	for _, cents := range []int{0, 5} {
		attempts[attempt{cents, noField, "v1"}] = hashesAt[chargeV1](t, chargeV1{cents, once})
		attempts[attempt{cents, noField, "v2"}] = hashesAt[chargeV2](t, chargeV1{cents, once})
		for _, currency := range []string{"", "EUR", "USD"} {
			attempts[attempt{cents, currency, "v1"}] = hashesAt[chargeV1](t, chargeV2{cents, currency, once})
			attempts[attempt{cents, currency, "v2"}] = hashesAt[chargeV2](t, chargeV2{cents, currency, once})
		}
	}
	for a, first := range attempts {
		for b, second := range attempts {
			currenciesAgree := a.currency == b.currency || a.currency == noField || b.currency == noField
			require.Equal(t, a.cents == b.cents && currenciesAgree, second.Repeats(first.Versions), "%v, then %v", a, b)
			require.NotEqual(t, second.Repeats(first.Versions), second.Differs(first.Versions), "%v, then %v", a, b)
		}
	}
}

func TestRenamedFieldStillTellsRequestsApart(t *testing.T) {
	t.Parallel()
	once := contract.Once{Key: "k"}
	first := hashesAt[renamedCharge](t, chargeV1{5, once}).Versions
	require.True(t, hashesAt[renamedCharge](t, renamedCharge{5, once}).Repeats(first))
	require.False(t, hashesAt[renamedCharge](t, renamedCharge{6, once}).Repeats(first))
	require.False(t, hashesAt[renamedCharge](t, chargeV1{6, once}).Repeats(first))

	zero := hashesAt[chargeV1](t, chargeV1{0, once}).Versions
	require.False(t, hashesAt[renamedCharge](t, renamedCharge{6, once}).Repeats(zero))
}

type chargeOf[Amount any] struct {
	Amount Amount
	Once   contract.Once
}

// TestProtobufMessageGainsAField uses two messages of Prometheus. A Counter is a Gauge with more fields.
func TestProtobufMessageGainsAField(t *testing.T) {
	t.Parallel()
	type (
		before = chargeOf[*dto.Gauge]
		after  = chargeOf[*dto.Counter]
	)
	once := contract.Once{Key: "k"}
	withNewField := func(value float64) after {
		return after{&dto.Counter{Value: new(5.0), Exemplar: &dto.Exemplar{Value: &value}}, once}
	}
	first := hashesAt[before](t, withNewField(1)).Versions
	require.False(t, hashesAt[before](t, withNewField(2)).Repeats(first), "the field counts even if only the caller has it")
	require.True(t, hashesAt[after](t, withNewField(1)).Repeats(first))
	require.True(t, hashesAt[after](t, withNewField(2)).Differs(first))

	old := before{&dto.Gauge{Value: new(5.0)}, once}
	retry := hashesAt[after](t, withNewField(1))
	require.False(t, retry.Differs(hashesAt[before](t, old).Versions))
	require.False(t, retry.Differs(hashesAt[after](t, old).Versions))
}

func TestRetypedFieldProvesNoDifference(t *testing.T) {
	t.Parallel()
	once := contract.Once{Key: "k"}
	first := hashesAt[chargeOf[int]](t, chargeOf[int]{5, once}).Versions
	require.False(t, hashesAt[chargeOf[uint]](t, chargeOf[uint]{5, once}).Differs(first))
	require.False(t, hashesAt[chargeOf[string]](t, chargeOf[string]{"5", once}).Differs(first))
	require.True(t, hashesAt[chargeOf[int64]](t, chargeOf[int64]{6, once}).Differs(first))
}
