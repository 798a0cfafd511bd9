package modulestest

import (
	"log/slog"
	"math/big"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"

	"holon/transport/contract"
)

// thingEvent is the request and the event of the test contract.
type thingEvent struct {
	ID    string   `json:"id"`
	Parts []string `json:"parts,omitempty"`
}

func thingContract(major, schema int) contract.Contract {
	topic := func(name string) contract.Topic[thingEvent] {
		return contract.Topic[thingEvent]{Name: name, Schema: schema}
	}
	return contract.Contract{Module: "thing", Major: major,
		Methods: []contract.Described{contract.Method[thingEvent, struct{}]{Name: "thing.put", Callers: []contract.Caller{contract.Gateway}}},
		Topics:  []contract.AnyTopic{topic("thing.was_put"), topic("thing.broke")}}
}

func renderFields(path string, t reflect.Type) []string {
	var r rendering
	r.addType(fieldPlace{path: path}, t)
	return r.lines
}

func TestRender(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{
		"thing v1",
		"thing.put",
		"thing.put for gateway",
		"thing.put request.id: string",
		"thing.put request.parts[]: string (omitempty)",
		"thing.broke event",
		"thing.broke schema 2",
		"thing.broke event.id: string",
		"thing.broke event.parts[]: string (omitempty)",
		"thing.was_put event",
		"thing.was_put schema 2",
		"thing.was_put event.id: string",
		"thing.was_put event.parts[]: string (omitempty)",
	}, renderContract(thingContract(1, 2)))
}

func TestRenderTextMarshalers(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"x.Level: int", "x.Share?: text", "x.ByName{}[]: text", "x.ByID{int64}: string", "x.ByAddr{text}: bool"},
		renderFields("x", reflect.TypeFor[struct {
			Level  slog.Level
			Share  *big.Rat
			ByName map[string][]netip.Addr
			ByID   map[int64]string
			ByAddr map[netip.Addr]bool
		}]()))
}

func TestRenderProtobuf(t *testing.T) {
	t.Parallel()
	require.Equal(t, []string{"x?.seconds: protobuf field 1, optional int64", "x?.nanos: protobuf field 2, optional int32"},
		renderFields("x", reflect.TypeFor[*durationpb.Duration]()))
	require.Contains(t, renderFields("x", reflect.TypeFor[*structpb.ListValue]()), "x?.values.list_value: protobuf field 6, optional message")
}

type (
	Base  struct{ ID string }
	Other struct{ ID int }
)

func TestLinesOfEmbeddedStructs(t *testing.T) {
	t.Parallel()
	type (
		movedOut struct {
			Other
			Name string
		}
		shadowing struct {
			Other
			ID string
		}
		conflicting struct {
			Base
			Other
		}
	)
	flat := renderFields("x", reflect.TypeFor[Base]())
	require.Equal(t, flat, renderFields("x", reflect.TypeFor[struct{ Base }]()))
	require.Equal(t, flat, renderFields("x", reflect.TypeFor[struct{ *Base }]()))

	removed := func(now reflect.Type, recorded ...string) []string {
		r := rendering{lines: []string{"thing v1"}}
		r.addType(fieldPlace{path: "x"}, now)
		return removedLines(append([]string{"thing v1"}, recorded...), r.lines)
	}
	require.Empty(t, removed(reflect.TypeFor[movedOut](), "x.ID: int", "x.Name: string"))
	require.Empty(t, removed(reflect.TypeFor[shadowing](), "x.ID: string"))
	require.NotEmpty(t, removed(reflect.TypeFor[conflicting](), flat...), "the field is no longer sent")
	require.NotEmpty(t, removed(reflect.TypeFor[struct{ Base Base }](), flat...), "a named struct has another encoding")
	require.NotEmpty(t, removed(reflect.TypeFor[Base](), "x.Base.ID: string"), "the struct may have been a named one")
	require.NotEmpty(t, removed(reflect.TypeFor[struct{ Base }](), "x.Base.ID: int"))
}

func TestAContractOnlyGrows(t *testing.T) {
	t.Parallel()
	was := renderContract(thingContract(1, 2))
	without := func(line string) []string {
		i := slices.Index(was, line)
		return slices.Delete(slices.Clone(was), i, i+1)
	}
	for _, row := range []struct {
		what string
		now  []string
		lost []string
	}{
		{"the same", was, nil},
		{"one line more", append(slices.Clone(was), "thing.burnt event"), nil},
		{"a caller gone", without("thing.put for gateway"), nil},
		{"a method gone", slices.Delete(slices.Clone(was), 1, 3), []string{"thing.put", "thing.put for gateway"}},
		{"a topic's field gone", without("thing.was_put event.id: string"), []string{"thing.was_put event.id: string"}},
		{"a topic's schema gone", without("thing.broke schema 2"), []string{"thing.broke schema 2"}},
		{"schemas raised", renderContract(thingContract(1, 10)), nil},
		{"schemas lowered", renderContract(thingContract(1, 1)), []string{"thing.broke schema 2", "thing.was_put schema 2"}},
		{"another major without a method", slices.Delete(renderContract(thingContract(2, 2)), 1, 3), nil},
		{"another major does not cover topics", renderContract(thingContract(2, 1)), []string{"thing.broke schema 2", "thing.was_put schema 2"}},
	} {
		t.Run(row.what, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, row.lost, removedLines(was, row.now))
		})
	}
	require.Empty(t, removedLines(nil, was), "a new contract has lost nothing")
}
