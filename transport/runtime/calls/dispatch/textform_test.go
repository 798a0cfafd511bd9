package dispatch_test

import (
	"bytes"
	"context"
	"encoding/hex"
	"log/slog"
	"math/big"
	"net"
	"net/netip"
	"testing"

	"github.com/google/uuid"
	"github.com/stretchr/testify/require"

	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// faultyText is a text marshaler whose text selects the step that fails.
type faultyText struct{ text string }

func (w faultyText) MarshalText() ([]byte, error) { return []byte(w.text), w.fault("marshal") }

func (w *faultyText) UnmarshalText(text []byte) error {
	w.text = string(text)
	return w.fault("unmarshal")
}

func (w faultyText) fault(step string) error {
	switch w.text {
	case step + " fails":
		return status.New(status.NotFound, "own_reason", "no such word")
	case step + " panics":
		panic("no such word")
	}
	return nil
}

// Stamped has a method, so reflect.StructOf cannot embed it.
type Stamped struct {
	By string `json:"by"`
}

func (Stamped) Method() {}

type (
	Located struct {
		At netip.Addr `json:"at,omitzero"`
	}
	wrappedAddr struct{ netip.Addr }
	texts       struct {
		Level slog.Level `json:"level"`
		Stamped
		*Located
		contract.Once `json:"once"`

		Who     contract.Principal
		Word    faultyText `json:"word,omitempty"`
		Maybe   *faultyText
		Share   *big.Rat
		Wrapped wrappedAddr
		List    []netip.Prefix
		Pair    [2]faultyText
		ByID    map[uuid.UUID]*big.Int
		ByAddr  map[netip.Addr][]string
		ByInt   map[int64]faultyText
		ByLevel map[slog.Level]uuid.UUID
	}
)

func TestTextMarshalersCross(t *testing.T) {
	t.Parallel()
	addr, id := netip.MustParseAddr("fe80::1%eth0"), uuid.New()
	eachMode(t, func(t *testing.T, n *node) {
		_, call := echoOf[texts](t, n, "texts.echo")
		for _, v := range []texts{
			{},
			{Maybe: &faultyText{}, Located: &Located{}, List: []netip.Prefix{}, ByInt: map[int64]faultyText{}},
			{
				Level: slog.LevelWarn, Stamped: Stamped{"ada"}, Located: &Located{addr}, Once: contract.Once{Key: "k"},
				Who: contract.Principal{Subject: "ada"}, Word: faultyText{"\xff"}, Maybe: &faultyText{"b"}, Share: big.NewRat(1, 3), Wrapped: wrappedAddr{addr},
				List: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8"), {}}, Pair: [2]faultyText{{"c"}, {"d"}},
				ByID: map[uuid.UUID]*big.Int{id: new(big.Int).Lsh(big.NewInt(1), 100), {}: nil}, ByAddr: map[netip.Addr][]string{addr: {"e"}},
				ByInt: map[int64]faultyText{-1 << 63: {"f"}}, ByLevel: map[slog.Level]uuid.UUID{slog.LevelDebug: id},
			},
		} {
			require.Equal(t, v, call(v))
		}
	})
}

func TestTextMarshalersShareNoMemory(t *testing.T) {
	t.Parallel()
	eachMode(t, func(t *testing.T, n *node) {
		echo, call := echoOf[*big.Int](t, n, "numbers.echo")
		kept := make(chan *big.Int, 1)
		*echo = func(in *big.Int) *big.Int {
			kept <- in.SetInt64(2)
			return in
		}
		mine := big.NewInt(1)
		reply := call(mine)
		reply.SetInt64(3)
		require.EqualValues(t, 1, mine.Int64())
		require.EqualValues(t, 2, (<-kept).Int64())
	})
}

func TestTextMarshalersFailAlike(t *testing.T) {
	t.Parallel()
	type request struct {
		Word  faultyText
		Reply string
	}
	m := contract.Method[request, faultyText]{Name: "texts.echo", Callers: []contract.Caller{contract.Gateway}}
	eachMode(t, func(t *testing.T, n *node) {
		require.NoError(t, n.Register(contract.Contract{Module: "texts", Methods: []contract.Described{m}},
			rpc.Handle(m, func(_ context.Context, r request) (faultyText, error) { return faultyText{r.Reply}, nil })))
		n.Serve("texts")
		call := rpc.Bind(n.For(contract.Gateway), m)
		for r, want := range map[request]status.Code{
			{Word: faultyText{"marshal fails"}}: status.Internal, {Word: faultyText{"marshal panics"}}: status.Internal,
			{Word: faultyText{"unmarshal fails"}}: status.Malformed, {Word: faultyText{"unmarshal panics"}}: status.Malformed,
			{Reply: "marshal fails"}: status.Internal, {Reply: "marshal panics"}: status.Internal,
			{Reply: "unmarshal fails"}: status.Internal, {Reply: "unmarshal panics"}: status.Internal,
		} {
			reply, err := call(t.Context(), r)
			require.Equal(t, want, status.CodeOf(err), "%+v: %v", r, err)
			require.Zero(t, reply)
		}
	})
}

// TestAddedMarshalerKeepsTheOtherBytes answers a node whose release has the request without the field Added. Fields whose types
// have MarshalText and were accepted in that release stay numbers and bytes.
func TestAddedMarshalerKeepsTheOtherBytes(t *testing.T) {
	t.Parallel()
	type grown struct {
		Level slog.Level `json:"l"`
		IP    net.IP     `json:"i"`
		ID    uuid.UUID  `json:"u"`
		Stamped
		Added faultyText `json:"a"`
	}
	const fields = "616c04" + "61694401020304" + "617550ff000000000000000000000000000000" + "6262796178"
	n := newNode(t, false)
	echo, _ := echoOf[grown](t, n, "texts.echo")
	*echo = func(g grown) grown {
		require.Equal(t, grown{Level: slog.LevelWarn, IP: net.IP{1, 2, 3, 4}, ID: uuid.UUID{0xff}, Stamped: Stamped{"x"}}, g)
		g.Added = faultyText{"y"}
		return g
	}
	body, err := hex.DecodeString("a16156a4" + fields)
	require.NoError(t, err)
	var reply bytes.Buffer
	require.NoError(t, n.HandleRequest(t.Context(), &wire.Request{Method: "texts.echo", Caller: string(contract.Gateway), Body: body}, &reply))
	require.Equal(t, "a16156a5"+fields+"61616179", hex.EncodeToString(reply.Bytes()))
}

// TestTextMarshalersReachACommand calls as a program's command does, through the admin port.
func TestTextMarshalersReachACommand(t *testing.T) {
	t.Parallel()
	m := contract.Method[faultyText, *big.Rat]{Name: "texts.parse", Callers: []contract.Caller{contract.Node}}
	n, command := newNode(t, false), newNode(t, false)
	require.NoError(t, n.Register(contract.Contract{Module: "texts", Methods: []contract.Described{m}},
		rpc.Handle(m, func(_ context.Context, w faultyText) (*big.Rat, error) {
			r, _ := new(big.Rat).SetString(w.text)
			return r, nil
		})))
	n.Serve("texts")
	call := rpc.Bind(command.For(contract.Node), m)
	command.Forward(n.For(contract.Node).CallEncoded)
	got, err := call(t.Context(), faultyText{"1/3"})
	require.NoError(t, err)
	require.Equal(t, big.NewRat(1, 3), got)
}
