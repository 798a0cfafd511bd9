package modules_test

import (
	"context"
	"log/slog"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
	"holon/transport/rpc"
)

// ping is the request of a toy module's method. pong is the reply, which names the module and the user of the request.
type (
	ping struct {
		Text string `json:"text"`
	}
	pong struct {
		From string `json:"from"`
	}
)

// pinger is the client of a toy module.
type pinger struct {
	ping func(context.Context, ping) (pong, error)
}

func method(module string, callers ...contract.Caller) contract.Method[ping, pong] {
	return contract.Method[ping, pong]{Name: module + ".ping", Callers: callers}
}

// toy returns a module with one method for these callers, and with the further parts.
func toy(name string, callers []contract.Caller, parts ...any) modules.Module {
	m := method(name, callers...)
	answer := func(context.Context, ping) (pong, error) { return pong{From: name}, nil }
	return modules.New(contract.Contract{Module: name, Major: 1, Methods: []contract.Described{m}},
		modules.Serve(func(l rpc.Link) *pinger { return &pinger{rpc.Bind(l, m)} }, func() []rpc.Handler { return []rpc.Handler{rpc.Handle(m, answer)} })).With(parts...)
}

// build wires a placement with dir as its data dir, and populates the targets from the graph. It starts nothing.
func build(t *testing.T, p kernel.Placement, dir string, targets ...any) error {
	t.Helper()
	return p.Wire(slog.New(slog.DiscardHandler), wiring.Populate(targets...),
		wiring.ExportValues(modules.Node{Name: "n1", Version: "test", Boot: "boot", DataDir: dir, Dir: dir}),
		wiring.Export(func() prometheus.Registerer { return prometheus.NewRegistry() }))
}

// buildHost wires a node on which all the given modules are placed.
func buildHost(t *testing.T, dir string, all []modules.Module, targets ...any) *kernel.Host {
	t.Helper()
	var h *kernel.Host
	p := kernel.Placement{All: kernel.OpenAll(all...), Placed: kernel.Names(kernel.OpenAll(all...))}
	require.NoError(t, build(t, p, dir, append(targets, &h)...))
	return h
}

// toyWithContract returns a toy module whose contract differs from its handlers.
func toyWithContract(change func(*contract.Contract)) modules.Module {
	m := kernel.Open(toy("a", nil))
	change(&m.Contract)
	return modules.Module(kernel.Seal(m))
}
