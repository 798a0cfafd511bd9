package modules_test

import (
	"bytes"
	"io/fs"
	"log/slog"
	"testing"
	"testing/fstest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// A client is bound to its caller where it is wired: two parts that hold a client of one module are two callers.
func TestClientsAreBoundToTheirCaller(t *testing.T) {
	t.Parallel()
	got := make(map[string]*pinger)
	takes := func(name string) modules.Module {
		m := toy(name, nil, fx.Invoke(func(p *pinger) { got[name] = p }))
		m.Needs = []string{"owner"}
		return m
	}
	h := buildHost(t, t.TempDir(), []modules.Module{toy("owner", []contract.Caller{"friend"}), takes("friend"), takes("stranger")})
	require.NoError(t, h.Start(t.Context()))
	defer h.Stop()

	reply, err := got["friend"].ping(t.Context(), ping{})
	require.NoError(t, err)
	require.Equal(t, "owner", reply.From)
	_, err = got["stranger"].ping(t.Context(), ping{})
	e := modulestest.Refused(t, err, status.PermissionDenied, "caller_not_allowed")
	require.Contains(t, e.Message, "stranger")
}

func TestPrivateValuesStayInTheirPart(t *testing.T) {
	t.Parallel()
	type secret struct{}
	holder := toy("a", nil, fx.Provide(func() *secret { return &secret{} }, fx.Private))
	for what, thief := range map[string]modules.Module{
		"what another keeps":           toy("b", nil, fx.Invoke(func(*secret) {})),
		"a client that is not needed":  toy("b", nil, fx.Invoke(func(*pinger) {})),
		"a client that another needed": toy("b", nil, fx.Invoke(func(*pinger) {})),
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			needy := toy("c", nil)
			needy.Needs = []string{"a"}
			all := []modules.Module{holder, thief, needy}
			var h *modules.Host
			err := build(t, modules.Placement{All: all, Placed: modules.Names(all)}, t.TempDir(), &h)
			require.ErrorContains(t, err, "missing type")
		})
	}
}

func TestPartsLogUnderTheirName(t *testing.T) {
	t.Parallel()
	var out bytes.Buffer
	part, err := modules.Part(nil, "a.surface", contract.Gateway, nil, fx.Invoke(func(log *slog.Logger) { log.Info("hello") }))
	require.NoError(t, err)
	require.NoError(t, fx.New(fx.NopLogger, part, fx.Supply(slog.New(slog.NewTextHandler(&out, nil)))).Err())
	require.Contains(t, out.String(), "msg=hello module=a\n")
}

// The list that is passed to Part only supplies the needed clients. The declaration of the part's own module comes from the placement.
func TestPartFindsItsModuleInThePlacement(t *testing.T) {
	t.Parallel()
	migrations := func() (fs.FS, error) {
		return fstest.MapFS{"00001_notes.sql": {Data: []byte("-- +goose Up\nCREATE TABLE notes (id TEXT);\n")}}, nil
	}
	var outbox *events.Outbox
	part, err := modules.Part(nil, "a", "a", nil, modules.Storage(migrations), fx.Populate(&outbox))
	require.NoError(t, err)
	placement, dir := modules.Placement{All: []modules.Module{toy("a", nil)}}, t.TempDir()
	require.NoError(t, placement.Wire(slog.New(slog.DiscardHandler), part,
		fx.Supply(modules.Node{Name: "n1", Version: "test", Boot: "boot", DataDir: dir, Dir: dir}),
		fx.Provide(func() prometheus.Registerer { return prometheus.NewRegistry() })))
	require.Equal(t, "a", outbox.Module())
}
