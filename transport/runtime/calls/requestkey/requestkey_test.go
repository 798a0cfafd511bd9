package requestkey_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"holon/transport/contract"
	"holon/transport/runtime/calls/requestkey"
)

type (
	Keyed  struct{ Once contract.Once }
	Holder struct{ Inner Keyed }
	Deep   struct{ Outer struct{ Holder } }
)

func TestOutermostKeyIsFound(t *testing.T) {
	t.Parallel()
	once := contract.Once{Key: "k"}
	other := Keyed{contract.Once{Key: "other"}}
	var deep Deep
	deep.Outer.Inner.Once = once
	for name, c := range map[string]struct {
		request any
		key     string
		isOwn   bool
	}{
		"the request itself":        {once, "k", false},
		"a pointer to the request":  {&Keyed{once}, "k", true},
		"a nil request":             {(*Keyed)(nil), "", true},
		"a pointer to the key":      {struct{ Once *contract.Once }{&once}, "k", true},
		"a nil key":                 {struct{ Once *contract.Once }{}, "", true},
		"a named struct":            {Holder{Keyed{once}}, "k", false},
		"embedded structs are free": {struct{ *Deep }{&deep}, "k", false},
		"an embedded before a named": {struct {
			Inner Keyed
			Keyed
		}{other, Keyed{once}}, "k", true},
		"a direct before an embedded": {struct {
			Keyed
			Once contract.Once
		}{other, once}, "k", true},
	} {
		l := requestkey.Find(reflect.TypeOf(c.request))
		require.Equal(t, c.key, l.KeyIn(reflect.ValueOf(c.request)), name)
		require.Equal(t, c.isOwn, l.IsOwn, name)
		require.True(t, l.IsSent, name)
	}
}

func TestSearchEnds(t *testing.T) {
	t.Parallel()
	require.Nil(t, requestkey.Find(reflect.TypeFor[*structpb.Value]()))
	require.Nil(t, requestkey.Find(reflect.TypeFor[struct{ TooDeep Deep }]()))
	require.Nil(t, requestkey.Find(reflect.TypeFor[[]Keyed]()))
}
