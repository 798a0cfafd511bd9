package erasure

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"strconv"
	"testing"
	"uuid"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/erasure/records"
	"holon/modules/runtime/work/failingwork"
	"holon/transport/contract"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/peers/wire"
)

func TestOnlyTheStoredFormOfAnIDNamesATenant(t *testing.T) {
	t.Parallel()
	text := contract.ContextValue[string]{Name: "org"}.Info()
	number := contract.ContextValue[int64]{Name: "org"}.Info()
	id := contract.ContextValue[uuid.UUID]{Name: "org"}.Info()
	for _, c := range []struct {
		value       contract.ContextValueInfo
		id, refusal string
	}{
		{text, `a&"b"`, ""}, {text, "7", ""}, {text, "*", ""}, {number, "7", ""}, {id, "01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b7e", ""},
		{text, "", "is no tenant's ID"}, {text, "a\nb", "is no tenant's ID"}, {number, "007", "must be a int64"}, {number, " 7", "written as 7"},
		{id, "acme", "must be a uuid.UUID"}, {id, "01A206C4-8B3C-70B2-9F2F-0D8A3D8F6B7E", "written as 01a206c4-8b3c"},
	} {
		tenant, err := parseTenant(c.value, c.id)
		if c.refusal != "" {
			require.ErrorContains(t, err, c.refusal)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, c.id, tenant.ID)
		require.True(t, c.value.IsIn(tenant.With(t.Context())), c.id)
	}
}

func TestOnlyOperatorsAndModulesThatTakePartSendRequests(t *testing.T) {
	t.Parallel()
	p := &Participant{module: "bill", hub: &Hub{modules: []string{"bill", "visit"}}, memory: newMemory()}
	send := func(peer *trust.Peer, caller string) error {
		return p.receive(t.Context(), &wire.Request{Peer: peer, Caller: caller, Body: []byte(`{"op":"list"}`)}, new(bytes.Buffer))
	}
	peer := new(trust.Peer)
	peer.Modules = []string{"gateway", "visit"}
	require.NoError(t, send(peer, "visit"))
	require.ErrorContains(t, send(peer, "bill"), "caller_unproved")
	require.ErrorContains(t, send(peer, "node"), "caller_unproved")
	require.ErrorContains(t, send(peer, "gateway"), "caller_not_allowed")
	peer.Operator = true
	require.NoError(t, send(peer, "node"))
}

func TestModuleWithoutAnEraserGetsNoRows(t *testing.T) {
	t.Parallel()
	p := &Participant{module: "bill", hub: &Hub{modules: []string{"bill", "visit"}, exporters: []string{"bill"}}}
	peer := new(trust.Peer)
	peer.Modules = []string{"visit"}
	req := &wire.Request{Peer: peer, Caller: "visit", Body: []byte(`{"op":"export","erasure":{"tenant":"acme"}}`)}
	require.ErrorContains(t, p.receive(t.Context(), req, new(bytes.Buffer)), "module visit may not export tenants")
}

func TestListHasAllRecordsUnlessTheChecksumMatches(t *testing.T) {
	t.Parallel()
	hub := &Hub{modules: []string{"bill"}}
	p := &Participant{module: "bill", hub: hub, memory: newMemory()}
	hub.local.Store("bill", p)
	for i := range 2 * listPageSize {
		p.memory.replace(records.Record{Tenant: strconv.Itoa(i), Sweep: 1, Step: records.Complete})
	}
	before := p.memory.sharedChecksum()
	require.Empty(t, hub.list(t.Context(), contract.Node, "bill", before).Entries)
	p.memory.replace(records.Record{Erasure: p.memory.record("7").Again()})
	require.Len(t, hub.list(t.Context(), contract.Node, "bill", before).Entries, 2*listPageSize)
}

func TestFailingStepIsFailingWorkUntilItSucceeds(t *testing.T) {
	t.Parallel()
	p := &Participant{module: "bill", memory: newMemory(), log: slog.New(slog.DiscardHandler)}
	p.noteOutcome("acme", errors.New("no disk"))
	p.noteActivity("acme", "deletes")
	p.noteOutcome("other", waitError("waits for a node"))
	want := failingwork.Work{
		Kind: failingwork.Erasures, Module: "bill", Name: "bill", Count: 1, Reason: "for the tenant acme, it fails, and tries again: no disk",
	}
	require.Equal(t, []failingwork.Work{want}, p.FailingWork())
	p.noteOutcome("acme", nil)
	require.Empty(t, p.FailingWork())
}

// Nodes of different releases exchange this form.
func TestFormOfARequest(t *testing.T) {
	t.Parallel()
	e := records.Erasure{Tenant: "acme", Sweep: 1, Step: records.Complete, Export: records.ExportOver, RequestedAt: 3, CompletedAt: 4}
	data, err := json.Marshal(request{Operation: opMerge, Erasure: e})
	require.NoError(t, err)
	const want = `{"op":"merge","erasure":{"tenant":"acme","sweep":1,"step":5,"export":2,"requested_at":3,"completed_at":4}}`
	require.JSONEq(t, want, string(data))
}
