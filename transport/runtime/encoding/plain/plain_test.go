package plain_test

import (
	"math/big"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/plain"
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

func TestTypesThatCannotCrossAreRefused(t *testing.T) {
	t.Parallel()
	for _, row := range []struct {
		name string
		of   reflect.Type
		want string
	}{
		{"interface", reflect.TypeFor[struct{ V any }](), ".V: interface {} is not a plain value"},
		{"error", reflect.TypeFor[struct{ Err error }](), ".Err: error is not a plain value"},
		{"func", reflect.TypeFor[struct{ Do func() }](), ".Do: func() is not a plain value"},
		{"channel", reflect.TypeFor[struct{ C chan int }](), ".C: chan int is not a plain value"},
		{"complex number", reflect.TypeFor[struct{ Z complex128 }](), ".Z: complex128 is not a plain value"},
		{"unexported field", reflect.TypeFor[struct{ V hidden }](), ".V.secret: unexported fields are not sent to other modules"},
		{"unexported embedded struct", reflect.TypeFor[struct{ chain }](), "begin the name of the embedded type with a capital letter"},
		{"hidden from JSON", reflect.TypeFor[struct {
			V int `json:"-"`
		}](), ".V: a field hidden from JSON is not sent to other modules"},
		{"named for the codec alone", reflect.TypeFor[struct {
			V int `cbor:"x"`
		}](), ".V: cbor tags are not allowed: name the field with a json tag"},
		{"embedded for JSON alone", reflect.TypeFor[struct {
			V struct{ A int } `json:",embed"`
		}](), ".V: calls do not know the json option embed: embed the struct as Go does, or remove the option"},
		{"two fields of one name", reflect.TypeFor[struct {
			A int `json:"B"`
			B int
		}](), `.B: another field is called "B"`},
		{"map of any", reflect.TypeFor[map[string]any](), "use a struct, with a pointer field for each alternative, or json.RawMessage"},
		{"map with float keys", reflect.TypeFor[struct{ M map[float64]string }](), "must be strings or integers, or have MarshalText and UnmarshalText, and float64 is none"},
		{"map with pointer keys", reflect.TypeFor[map[*big.Int]string](), "*big.Int is none of these"},
		{"marshaler with a pointer receiver", reflect.TypeFor[struct{ N big.Int }](), ".N: the MarshalText of big.Int has a pointer receiver: use *big.Int"},
		{"marshaler that is embedded beside a field", reflect.TypeFor[struct {
			netip.Addr
			Name string
		}](), ".Addr: the MarshalText of an embedded netip.Addr does not encode the struct around it: give the field a name"},
		{"two marshalers that are embedded", reflect.TypeFor[struct {
			netip.Prefix
			*big.Rat
		}](), ".Rat: the MarshalText of an embedded *big.Rat"},
		{"time that is embedded beside a marshaler", reflect.TypeFor[struct {
			time.Time
			From netip.Addr
		}](), ".Time: the MarshalText of an embedded time.Time"},
		{"struct that contains itself", reflect.TypeFor[chain](), "plain_test.chain contains itself"},
		{"structs that contain each other", reflect.TypeFor[ping](), "plain_test.ping contains itself"},
		{"slice of itself", reflect.TypeFor[struct{ L list }](), "plain_test.list contains itself"},
		{"map of itself", reflect.TypeFor[struct{ T tree }](), "plain_test.tree contains itself"},
		{"pointer to itself", reflect.TypeFor[struct{ P pointer }](), "plain_test.pointer contains itself"},
		{"deep inside", reflect.TypeFor[struct {
			M map[string][]*struct{ F func() }
		}](), ".M.F: func() is not a plain value"},
	} {
		t.Run(row.name, func(t *testing.T) {
			t.Parallel()
			err := plain.Validate("m.asks request", row.of)
			require.ErrorContains(t, err, "m.asks request")
			require.ErrorContains(t, err, row.want)
		})
	}
}

func TestPlainTypesAreTaken(t *testing.T) {
	t.Parallel()
	for name, of := range map[string]reflect.Type{
		"nothing": reflect.TypeFor[struct{}](),
		"numbers": reflect.TypeFor[struct {
			A int
			B uint8
			C float32
			D bool
			E time.Duration
		}](),
		"times":            reflect.TypeFor[struct{ At, Until *time.Time }](),
		"bytes":            reflect.TypeFor[struct{ B []byte }](),
		"named strings":    reflect.TypeFor[struct{ M map[name][]name }](),
		"arrays":           reflect.TypeFor[struct{ A [4]string }](),
		"optional values":  reflect.TypeFor[struct{ V *Base }](),
		"embedded structs": reflect.TypeFor[struct{ Base }](),
		"one type in two places": reflect.TypeFor[struct {
			From, To Base
			All      []Base
		}](),
		"tags": reflect.TypeFor[struct {
			V int `json:"v,omitempty" doc:"a value"`
		}](),
		"idempotency": reflect.TypeFor[struct{ Once contract.Once }](),
		"principal":   reflect.TypeFor[contract.Principal](),
		"a bare list": reflect.TypeFor[[]string](),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.NoError(t, plain.Validate("m.asks request", of))
		})
	}
}
