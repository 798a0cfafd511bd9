package adminapi

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/transport/contract"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/peers/balance"
)

func TestRateCandidate(t *testing.T) {
	t.Parallel()
	var order contract.Contract
	for _, c := range admin.AllContracts(testProgram) {
		if c.Module == "order" {
			order = c
		}
	}
	var methods []string
	for _, m := range order.Infos() {
		methods = append(methods, m.Name)
	}
	node := cluster.Node{Name: "n2", Boot: "b", Addr: "127.0.0.1:1", State: cluster.Ready}
	ready := cluster.ModuleState{Name: "order", Major: order.Major, State: cluster.Ready}
	known := dispatch.State{State: balance.State{Instance: balance.Instance{ID: "n2~b"}, InFlight: 3}, Connected: true, Methods: methods}
	until := time.Now().Add(time.Minute).UTC()
	for name, row := range map[string]struct {
		node                  func(*cluster.Node)
		module                func(*cluster.ModuleState)
		known                 func(*dispatch.State)
		isLocal, readyLocally bool
		verdict               string
		reasons               string
	}{
		"healthy":       {verdict: admin.VerdictFirst},
		"here":          {isLocal: true, readyLocally: true, verdict: admin.VerdictFirst},
		"not yet here":  {isLocal: true, verdict: admin.VerdictNever, reasons: "it is starting or stopping here"},
		"another":       {readyLocally: true, verdict: admin.VerdictNever, reasons: "the module is ready on this node, so other nodes get no requests"},
		"node starting": {node: func(n *cluster.Node) { n.State = cluster.Starting }, verdict: admin.VerdictNever, reasons: "it is starting"},
		"module starting": {module: func(m *cluster.ModuleState) { m.State = cluster.Starting }, verdict: admin.VerdictNever,
			reasons: "it is starting"},
		"draining":    {node: func(n *cluster.Node) { n.State = cluster.Draining }, verdict: admin.VerdictLast, reasons: "it is draining"},
		"other major": {module: func(m *cluster.ModuleState) { m.Major = 9 }, verdict: admin.VerdictNever, reasons: "it runs major version 9, and this node needs 1"},
		"this major beside another": {module: func(m *cluster.ModuleState) { m.Major = 9 },
			known: func(s *dispatch.State) { s.Major = order.Major }, verdict: admin.VerdictFirst},
		"ejected": {known: func(s *dispatch.State) { s.Until = until }, verdict: admin.VerdictLast, reasons: "it is ejected: calls to it failed"},
		"lacks a method": {known: func(s *dispatch.State) { s.Methods = methods[1:] }, verdict: admin.VerdictFirst,
			reasons: "it lacks the methods " + methods[0]},
		"no connection": {known: func(s *dispatch.State) { s.Connected, s.Failed = false, errors.New("refused") }, verdict: admin.VerdictFirst,
			reasons: "no connection: refused"},
	} {
		n, m, s := node, ready, known
		if row.node != nil {
			row.node(&n)
		}
		if row.module != nil {
			row.module(&m)
		}
		if row.known != nil {
			row.known(&s)
		}
		got := rateCandidateNode(n, m, row.isLocal, row.readyLocally, order, []dispatch.State{s})
		require.Equal(t, row.verdict, got.Verdict, name)
		require.Equal(t, row.reasons, strings.Join(got.Reasons, "; "), name)
		if !row.isLocal {
			require.Equal(t, 3, got.InFlight, name)
		}
	}
}
