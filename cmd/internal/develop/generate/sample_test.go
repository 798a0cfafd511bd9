package generate

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-kit/kit/endpoint"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	giftcard "holon/cmd/internal/develop/generate/testdata/gift_card"
	"holon/cmd/internal/develop/generate/testdata/gift_card/giftcardfx"
	"holon/cmd/internal/develop/generate/testdata/money/v2"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

//go:generate go run holon/cmd/generate testdata/gift_card

const sampleDir = "testdata/gift_card"

// TestRepositoryIsGenerated checks that all generated files in the repository are up to date. This includes the sample contract, which
// the other tests in this file run.
func TestRepositoryIsGenerated(t *testing.T) {
	t.Parallel()
	root := filepath.Join("..", "..", "..", "..")
	dirs, err := FindContractDirs(root)
	require.NoError(t, err)
	require.Subset(t, dirs, []string{filepath.Join(root, "modules", "user"), filepath.Join(root, "modules", "order")})
	for _, dir := range append(dirs, sampleDir) {
		require.NoError(t, Check(dir))
	}
}

func TestOptionsOfTheSample(t *testing.T) {
	t.Parallel()
	type row struct {
		name       string
		idempotent bool
		callers    []contract.Caller
	}
	var got []row
	for _, m := range giftcard.Contract.Infos() {
		got = append(got, row{m.Name, m.Idempotent, m.Callers})
	}
	require.Equal(t, []row{
		{"gift_card.issue", false, []contract.Caller{"gateway"}},
		{"gift_card.list_api_key_ids", true, []contract.Caller{"gateway"}},
		{"gift_card.one", true, []contract.Caller{"node", "order", "gateway"}},
		{"gift_card.void", false, []contract.Caller{}},
	}, got)
	require.Equal(t, "gift_card.one", giftcard.CardMethod.Name)
}

func newSampleClient(t *testing.T, handlers []rpc.Handler) giftcard.Service {
	t.Helper()
	d, err := dispatch.New(dispatch.Params{Log: slog.New(slog.DiscardHandler), Metrics: prometheus.NewRegistry()})
	require.NoError(t, err)
	require.NoError(t, d.Register(giftcard.Contract, handlers...))
	d.Serve(giftcard.Contract.Module)
	return giftcardfx.NewClient(d.For(contract.Gateway))
}

func TestCallsOfTheSample(t *testing.T) {
	client, ctx := newSampleClient(t, giftcardfx.Handlers), t.Context()
	card, err := client.Issue(ctx, money.Amount{Cents: 5})
	require.NoError(t, err)
	require.EqualValues(t, 5, card.Worth.Cents)
	require.InDelta(t, 1, testing.AllocsPerRun(100, func() { card, err = client.Issue(ctx, money.Amount{Cents: 5}) }), 0)
	_, err = client.(giftcard.Audit).Void(ctx, card)
	require.Equal(t, status.PermissionDenied, status.CodeOf(err))

	var limited []rpc.Handler
	for _, h := range giftcardfx.Handlers {
		limited = append(limited, h.Wrap(func(endpoint.Endpoint) endpoint.Endpoint {
			return func(context.Context, any) (any, error) { return nil, errors.New("refused") }
		}))
	}
	client = newSampleClient(t, limited)
	_, err = client.Issue(ctx, money.Amount{})
	require.Error(t, err)
	_, err = client.ListAPIKeyIDs(ctx, [2]int{})
	require.NoError(t, err, "it has the option nomiddleware")
}

func TestForgottenStepsFailTheBuild(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for wantError, edit := range map[string]struct{ file, from, to string }{
		`"run go generate ./...".*missing method Redeem`:  {"more.go", "Issuer interface {", "Issuer interface {\nRedeem(std.Context, Card) (Card, error)"},
		`service\) does not satisfy.*missing method Void`: {"giftcardfx/cards.go", ") Void(", ") void("},
	} {
		path, err := filepath.Abs(filepath.Join(sampleDir, edit.file))
		require.NoError(t, err)
		dir := newGoModuleDir(t, map[string]string{"edited.go": strings.Replace(readText(t, path), edit.from, edit.to, 1)})
		overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: filepath.Join(dir, "edited.go")}})
		require.NoError(t, err)
		require.NoError(t, os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o600))
		out, err := exec.CommandContext(t.Context(), "go", "build", "-overlay", filepath.Join(dir, "overlay.json"), "./"+sampleDir+"/giftcardfx").CombinedOutput()
		require.Error(t, err)
		require.Regexp(t, wantError, string(out))
	}
}
