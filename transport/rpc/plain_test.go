package rpc_test

import (
	"math/big"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
)

// These types cannot be written as literals in a table.
type (
	chain   struct{ Next *chain }
	ping    struct{ Pong []pong }
	pong    struct{ Ping map[string]ping }
	list    []list
	tree    map[string]tree
	pointer *pointer
	Base    struct{ ID string }
	hidden  struct{ secret string } //nolint:unused // the unexported field is why the type is refused
	name    string
)

// tryRegister registers one method whose request is a T and one whose reply is a T, and returns both errors.
func tryRegister[T any](t *testing.T) (request, reply error) {
	asks := contract.Method[T, greetReply]{Name: "m.asks"}
	gives := contract.Method[greetRequest, T]{Name: "m.gives"}
	c := func(m contract.Described) contract.Contract {
		return contract.Contract{Module: "m", Methods: []contract.Described{m}}
	}
	return newNode(t, false).Register(c(asks), stubHandler(asks)), newNode(t, false).Register(c(gives), stubHandler(gives))
}

type try func(*testing.T) (error, error)

func TestTypesThatCannotCrossAreRefused(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name string
		try  try
		want string
	}{
		{"interface", tryRegister[struct{ V any }], ".V: interface {} is not a plain value"},
		{"error", tryRegister[struct{ Err error }], ".Err: error is not a plain value"},
		{"func", tryRegister[struct{ Do func() }], ".Do: func() is not a plain value"},
		{"channel", tryRegister[struct{ C chan int }], ".C: chan int is not a plain value"},
		{"complex number", tryRegister[struct{ Z complex128 }], ".Z: complex128 is not a plain value"},
		{"unexported field", tryRegister[struct{ V hidden }], ".V.secret: unexported fields are not sent to other modules"},
		{"hidden from JSON", tryRegister[struct {
			V int `json:"-"`
		}], ".V: a field hidden from JSON is not sent to other modules"},
		{"named for the codec alone", tryRegister[struct {
			V int `cbor:"x"`
		}], ".V: cbor tags are not allowed: name the field with a json tag"},
		{"two fields of one name", tryRegister[struct {
			A int `json:"B"`
			B int
		}], `.B: another field is called "B"`},
		{"map of any", tryRegister[map[string]any], "use a struct, with a pointer field for each alternative, or json.RawMessage"},
		{"map with float keys", tryRegister[struct{ M map[float64]string }], "must be strings or integers, or have MarshalText and UnmarshalText, and float64 is none"},
		{"map with pointer keys", tryRegister[map[*big.Int]string], "*big.Int is none of these"},
		{"marshaler with a pointer receiver", tryRegister[struct{ N big.Int }], ".N: the MarshalText of big.Int has a pointer receiver: use *big.Int"},
		{"marshaler that is embedded beside a field", tryRegister[struct {
			netip.Addr
			Name string
		}], ".Addr: the MarshalText of an embedded netip.Addr does not encode the struct around it: give the field a name"},
		{"two marshalers that are embedded", tryRegister[struct {
			netip.Prefix
			*big.Rat
		}], ".Rat: the MarshalText of an embedded *big.Rat"},
		{"time that is embedded beside a marshaler", tryRegister[struct {
			time.Time
			From netip.Addr
		}], ".Time: the MarshalText of an embedded time.Time"},
		{"struct that contains itself", tryRegister[chain], "rpc_test.chain contains itself"},
		{"structs that contain each other", tryRegister[ping], "rpc_test.ping contains itself"},
		{"slice of itself", tryRegister[struct{ L list }], "rpc_test.list contains itself"},
		{"map of itself", tryRegister[struct{ T tree }], "rpc_test.tree contains itself"},
		{"pointer to itself", tryRegister[struct{ P pointer }], "rpc_test.pointer contains itself"},
		{"deep inside", tryRegister[struct {
			M map[string][]*struct{ F func() }
		}], ".M.F: func() is not a plain value"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			request, reply := row.try(t)
			require.ErrorContains(t, request, "m.asks request")
			require.ErrorContains(t, request, row.want)
			require.ErrorContains(t, reply, "m.gives reply")
			require.ErrorContains(t, reply, row.want)
		})
	}
}

func TestPlainTypesAreTaken(t *testing.T) {
	t.Parallel()
	for name, try := range map[string]try{
		"nothing": tryRegister[struct{}],
		"numbers": tryRegister[struct {
			A int
			B uint8
			C float32
			D bool
			E time.Duration
		}],
		"times":            tryRegister[struct{ At, Until *time.Time }],
		"bytes":            tryRegister[struct{ B []byte }],
		"named strings":    tryRegister[struct{ M map[name][]name }],
		"arrays":           tryRegister[struct{ A [4]string }],
		"optional values":  tryRegister[struct{ V *Base }],
		"embedded structs": tryRegister[struct{ Base }],
		"one type in two places": tryRegister[struct {
			From, To Base
			All      []Base
		}],
		"tags": tryRegister[struct {
			V int `json:"v,omitempty" doc:"a value"`
		}],
		"idempotency": tryRegister[struct{ Once contract.Once }],
		"principal":   tryRegister[contract.Principal],
		"a bare list": tryRegister[[]string],
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			request, reply := try(t)
			require.NoError(t, request)
			require.NoError(t, reply)
		})
	}
}
