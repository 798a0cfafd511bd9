package dispatch_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// callAcrossReleases sends a value to a node whose release has the type Read for it, and returns what the method has received.
func callAcrossReleases[Read, Written any](t *testing.T, value Written) (received Read, err error) {
	t.Helper()
	served, called := contract.Method[Read, bool]{Name: greet.Name, Callers: greet.Callers}, contract.Method[Written, bool]{Name: greet.Name, Callers: greet.Callers}
	o, requests := newOwner(t, "owner~b"), make(chan Read, 1)
	o.newer = contract.Contract{Module: "hello", Major: 1, Methods: []contract.Described{served}}
	require.NoError(t, o.Register(o.newer, rpc.Handle(served, func(_ context.Context, r Read) (bool, error) {
		requests <- r
		return true, nil
	})))
	o.Serve("hello")
	caller := newCallerWithContracts(t, []contract.Contract{{Module: "hello", Major: 1, Methods: []contract.Described{called}}},
		&discovery{instances: []string{o.instance()}}, func(*wire.Conn) {})
	if _, err := rpc.Bind(caller.For(contract.Gateway), called)(t.Context(), value); err != nil {
		require.Empty(t, requests, "a refused call must have no effect")
		return received, err
	}
	return <-requests, nil
}

func requireArrivesAs[Read, Written any](t *testing.T, value Written, want Read) {
	t.Helper()
	got, err := callAcrossReleases[Read](t, value)
	require.NoError(t, err)
	require.Equal(t, want, got)
}

// These types are later forms of priceV1.
type (
	priceV1 struct {
		Cents   int
		ByCount map[int]int
	}
	renamedPrice struct {
		Amount  int
		ByCount map[int]int
	}
	priceWithCurrency struct {
		Cents    int
		ByCount  map[int]int
		Currency string
	}
	retypedPrice struct {
		Cents   float64
		ByCount map[int]int
	}
)

func (renamedPrice) ConvertFromV1(old priceV1) renamedPrice {
	return renamedPrice{old.Cents, old.ByCount}
}

func (priceWithCurrency) ConvertFromV1(old priceV1) priceWithCurrency {
	return priceWithCurrency{old.Cents, old.ByCount, "EUR"}
}

func (retypedPrice) ConvertFromV1(old priceV1) retypedPrice {
	return retypedPrice{float64(old.Cents) / 100, old.ByCount}
}

func TestConversionBesideAMapWithIntegerKeys(t *testing.T) {
	t.Parallel()
	requireArrivesAs(t, priceV1{300, map[int]int{10: 250}}, renamedPrice{300, map[int]int{10: 250}})
}

func TestConversionFillsANewField(t *testing.T) {
	t.Parallel()
	requireArrivesAs(t, priceV1{Cents: 300}, priceWithCurrency{Cents: 300, Currency: "EUR"})
	requireArrivesAs(t, priceWithCurrency{Cents: 300}, priceWithCurrency{Cents: 300})
}

func TestAmbiguousConversionServesNoCall(t *testing.T) {
	t.Parallel()
	_, err := callAcrossReleases[retypedPrice](t, priceV1{Cents: 300})
	require.ErrorContains(t, err, "cents")
	require.Equal(t, "module_incompatible", status.From(err).Reason)
}
