package systemtest

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cluster"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestReplacedHomeTellsWhatIsOnlyHere: after a partition in which both sides had a home, the one that yields lists what it answered.
func TestReplacedHomeTellsWhatIsOnlyHere(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	dir := t.TempDir()
	one := start(t, dir)
	ada := &person{t: t, url: one.URL}
	ada.register("ada@example.com")
	id := ada.ask(201, "POST", "/orders", oneBook).field(t, "id")
	one.AwaitDelivered()
	one.Stop()

	taken := &cluster.TakenError{
		Module: "order",
		Winner: cluster.Home{Module: "order", StoreID: "s2", Node: "second", Addr: "10.0.0.2:7947", Epoch: uint32(time.Now().Add(-time.Minute).Unix())},
		Lost:   cluster.Home{Module: "order", StoreID: "s1", Node: "n1", Addr: "10.0.0.1:7947"},
	}
	err := homecheck.ExplainReplaced(t.Context(), taken, []*cluster.TakenError{taken}, dir)
	text, code := exit.Explain(err)
	require.Equal(t, exit.InUse, code)
	for _, says := range []string{
		"node second at 10.0.0.2:7947 now runs module order, in place of this node", "store s2, which replaced the one here at ", "keeps its own data, in ",
		"Its 1 events that may be missing there", "leave this node stopped", "--new-store order",
	} {
		require.Contains(t, text, says)
	}
	_, path, _ := strings.Cut(text, "listed in ")
	path, _, _ = strings.Cut(path, "\n")
	list, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Contains(t, string(list), id)
	require.Contains(t, string(list), `"topic":"order.created"`)

	other := errors.New("something else")
	require.Equal(t, other, homecheck.ExplainReplaced(t.Context(), other, nil, dir))
}
