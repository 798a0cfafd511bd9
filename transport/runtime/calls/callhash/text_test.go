package callhash

import (
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/structpb"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
)

func canonicalText(request reflect.Value) string { return format{}.text(new(valueOf(request)), "") }
func flatText(request reflect.Value) string {
	return format{isFlat: true}.text(new(valueOf(request)), "")
}

// TestCanonicalText guards a stored format. If the text changes, repeats are refused after an upgrade.
func TestCanonicalText(t *testing.T) {
	t.Parallel()
	request := struct {
		Name       string `json:"name,omitempty"`
		Added      struct{ List []int }
		Counts     map[string]int
		Set, Unset *bool
		At         time.Time
		Wait       time.Duration
		Prices     []float64
		Raw        []byte
		Size       uint
		Addr       netip.Addr
		Big        *big.Int
		Message    *structpb.Value
		Once       contract.Once
	}{
		Name: "a,b", Counts: map[string]int{"b": 0, "a": 1}, Set: new(false), At: time.Unix(1, 0).In(time.FixedZone("", 3600)), Wait: 5,
		Prices: []float64{1.5, 0}, Raw: []byte{1}, Size: 2, Addr: netip.IPv6Loopback(), Big: big.NewInt(7),
		Message: structpb.NewBoolValue(true), Once: contract.Once{Key: "k"},
	}
	request.Added.List = []int{}
	require.Equal(t, `{Addr:"::1",At:1970-01-01T00:00:01Z,Big:7,Counts:{"a":1,"b":},Message:true,Prices:{0:1.5,1:},Raw:01,Set:zero,`+
		`Size:0x2,Wait:5,name:"a,b"}`, canonicalText(reflect.ValueOf(request)))
}

// TestFlatText guards a stored format too. The canonical texts are those of release 0.5.
func TestFlatText(t *testing.T) {
	t.Parallel()
	type (
		Day  struct{ time.Time }
		Line struct {
			SKU string `json:"sku"`
			Due Day
		}
		Item struct{ *Line }
	)
	line := &Line{SKU: "a", Due: Day{time.Unix(1, 0)}}
	request := reflect.ValueOf(struct {
		contract.Once
		Item
		Others []Item
		Named  Item `json:"named"`
	}{contract.Once{Key: "k"}, Item{line}, []Item{{}, {&Line{SKU: "b"}}}, Item{&Line{SKU: "c"}}})
	require.Equal(t, `{Item:{Line:{Due:{Time:1970-01-01T00:00:01Z},sku:"a"}},Others:{0:,1:{Line:{sku:"b"}}},named:{Line:{sku:"c"}}}`,
		canonicalText(request))
	require.Equal(t, `{Due:{Time:1970-01-01T00:00:01Z},Others:{0:,1:{sku:"b"}},named:{sku:"c"},sku:"a"}`, flatText(request))
}

func TestFlatTextTellsRequestsApart(t *testing.T) {
	t.Parallel()
	type (
		Source   struct{ Account string }
		Target   struct{ Account string }
		Patch    struct{ Tags []string }
		Transfer struct {
			Source
			Target
		}
		Deposit struct {
			Source
			Account string
		}
		Update struct {
			ID string
			*Patch
		}
	)
	for _, pair := range [][2]any{
		{Transfer{Source{"a"}, Target{"b"}}, Transfer{Source{"b"}, Target{"a"}}},
		{Deposit{Source{"a"}, "b"}, Deposit{Source{"b"}, "a"}},
		{Update{"x", nil}, Update{"x", &Patch{}}},
		{Update{"x", nil}, Update{"x", &Patch{Tags: []string{}}}},
	} {
		require.NotEqual(t, flatText(reflect.ValueOf(pair[0])), flatText(reflect.ValueOf(pair[1])))
	}
}

func TestPlaceOfKeyChangesNoText(t *testing.T) {
	t.Parallel()
	type Meta struct{ Once contract.Once }
	once := contract.Once{Key: "k"}
	embedsKey := struct {
		contract.Once
		ID int
	}{once, 1}
	embedsPointer := struct {
		*Meta
		ID int
	}{&Meta{once}, 1}
	require.Equal(t, "{ID:1}", flatText(reflect.ValueOf(embedsKey)))
	require.Equal(t, "{ID:1}", flatText(reflect.ValueOf(embedsPointer)))
	require.Len(t, New("till.sell", reflect.ValueOf(embedsKey)).Hashes(nil).Plain, 1)
}

func TestMethodMayChangeItsRequest(t *testing.T) {
	t.Parallel()
	type earlier struct{ SKUs []string }
	request := struct {
		SKUs []string
		Note string
	}{[]string{"b", "a"}, "new"}
	first := New("till.sell", reflect.ValueOf(earlier{request.SKUs})).Hashes(nil)
	repeat := New("till.sell", reflect.ValueOf(request))
	slices.Sort(request.SKUs)
	signature := shape.Signature{Method: "till.sell", Request: shape.CBOR.FieldsOf(reflect.TypeFor[earlier]())}
	require.True(t, repeat.Hashes([]shape.Signature{signature}).Repeats(first.Versions))
}
