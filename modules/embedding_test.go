package modules_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"
	"uuid"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/modulestest"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/status"
)

// The four types of a sale have the same encoding.
type (
	flatSale struct {
		SKU   string        `json:"sku"`
		Count int           `json:"count"`
		Once  contract.Once `json:"once"`
	}
	embeddedSale struct {
		SaleLine
		Once contract.Once `json:"once"`
	}
	pointerSale struct {
		*SaleLine
		*SaleKey
	}
	deepSale struct{ SaleParts }

	SaleParts struct {
		SaleKey
		SaleLine
	}
	SaleLine struct {
		SKU   string `json:"sku"`
		Count int    `json:"count"`
	}
	SaleKey struct {
		Once contract.Once `json:"once"`
	}
)

// kiosk is a running release of a module with one method.
type kiosk struct {
	*modulestest.Node
	db *sql.DB
	// sell calls the method with the key k. members is the rest of the request's JSON.
	sell func(ctx context.Context, members string) (replayed bool, err error)
}

var kioskReleases = map[string]func(t *testing.T, mode modulestest.Mode, dir string) *kiosk{
	"flat":     startKiosk[flatSale],
	"embedded": startKiosk[embeddedSale],
	"pointer":  startKiosk[pointerSale],
	"deep":     startKiosk[deepSale],
}

func startKiosk[Sale any](t *testing.T, mode modulestest.Mode, dir string) *kiosk {
	type client func(context.Context, Sale) (bool, error)
	method := contract.Method[Sale, bool]{Name: "till.sell", Callers: []contract.Caller{contract.Gateway}}
	handlers := func(replies *idempotency.Store) []rpc.Handler {
		return []rpc.Handler{rpc.Handle(method, func(ctx context.Context, _ Sale) (bool, error) {
			once := contract.Once{Key: "k", Fingerprint: saleFingerprint}
			_, replayed, err := idempotency.Do(ctx, replies, method.Name, once, func(context.Context) (int, error) { return 7, nil })
			return replayed, err
		})}
	}
	sold := contract.Topic[SaleLine]{Name: "till.sold", Schema: 1, Key: func(l SaleLine) string { return l.SKU }}
	s := new(kiosk)
	s.Node = modulestest.Start(t, mode, []modules.Module{
		modules.New(contract.Contract{Module: "till", Major: 1, Methods: []contract.Described{method}, Topics: []contract.AnyTopic{sold}},
			modules.Database(nil), fx.Populate(&s.db),
			modules.Job(sold, func(context.Context, SaleLine) error { return nil }), // only a module that jobs can reach stores claims
			modules.Serve(func(l rpc.Link) client { return rpc.Bind(l, method) }, handlers)),
	}, modulestest.Dir(dir))
	s.sell = func(ctx context.Context, members string) (bool, error) {
		var sale Sale
		require.NoError(t, json.Unmarshal([]byte(`{`+members+`"once":{"key":"k"}}`), &sale))
		return modulestest.Client[client](s.Node, "till", contract.Gateway)(ctx, sale)
	}
	return s
}

// saleFingerprint makes the key of every sale that of one HTTP request, even in a job.
var saleFingerprint = []byte("of a request")

const (
	twoApples   = `"sku":"apple","count":2,`
	threeApples = `"sku":"apple","count":3,`
)

func (s *kiosk) requireSale(t *testing.T, ctx context.Context, members string, wantReplay bool) {
	t.Helper()
	replayed, err := s.sell(ctx, members)
	require.NoError(t, err)
	require.Equal(t, wantReplay, replayed)
}

func (s *kiosk) requireKeyReused(t *testing.T, ctx context.Context, members string) {
	t.Helper()
	_, err := s.sell(ctx, members)
	modulestest.Refused(t, err, status.Invalid, "idempotency_key_reused")
}

func (s *kiosk) execute(t *testing.T, statement string, args ...any) {
	t.Helper()
	_, err := s.db.ExecContext(t.Context(), statement, args...)
	require.NoError(t, err)
}

func newJobContext(t *testing.T) context.Context {
	return callctx.WithCause(t.Context(), uuid.NewV7().String())
}

func TestKeysSurviveMovedFields(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, mode := range []modulestest.Mode{modulestest.InProcess, modulestest.Wire} {
		for first, startFirst := range kioskReleases {
			t.Run(mode.Name+"/"+first, func(t *testing.T) {
				t.Parallel()
				dir := t.TempDir()
				ada := modulestest.As(t, "ada")
				before := startFirst(t, mode, dir)
				before.requireSale(t, ada, twoApples, false)
				before.Stop()
				for next, startNext := range kioskReleases {
					t.Run("then "+next, func(t *testing.T) {
						after := startNext(t, mode, dir)
						after.requireSale(t, ada, twoApples, true)
						after.requireKeyReused(t, ada, threeApples)
						after.requireKeyReused(t, newJobContext(t), twoApples) // the request has claimed the work
					})
				}
			})
		}
	}
}

// TestNilEmbeddedPointerIsAnotherRequest uses two requests that differ only in whether a pointer is set. The method can tell them apart.
func TestNilEmbeddedPointerIsAnotherRequest(t *testing.T) {
	t.Parallel()
	s := startKiosk[pointerSale](t, modulestest.InProcess, t.TempDir())
	s.requireSale(t, t.Context(), ``, false)
	s.requireKeyReused(t, t.Context(), `"count":0,`)
}

// rowsOfRelease05 has what release 0.5 stored for a user's two apples: the hash of the call in base 3, and the key of the claim. Never
// change the values.
var rowsOfRelease05 = map[string]struct{ call, claim string }{
	"deep":     {"10211200021121010002021010010010011120212", "d7f51bca8ea75de1"},
	"embedded": {"1211021200000111210212221221011021121010", "66a8593a3192956d"},
	"pointer":  {"101111221222101012121022221212210002122", "15e82e4a8b856a13"},
	"flat":     {"2222010221222122202021102012020110201100", "a6f1b8283efdb4aa"},
}

// answerOfRelease05 returns the stored reply with its four lines of hashes.
func answerOfRelease05(call string) string {
	return "7" + strings.NewReplacer("0", " ", "1", "\t", "2", "\r").Replace(fmt.Sprintf("\n0\n%s\n0\n0", call))
}

func TestKeysOfEarlierReleasesMatch(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const insert = `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ($1, 'till.sell', $2, $3, $4, $5)`
	for name, start := range kioskReleases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, modulestest.Wire, t.TempDir())
			ada := modulestest.As(t, "ada")
			now := time.Now().UnixMicro()

			s.execute(t, insert, "ada", "k", saleFingerprint, "7", now) // release 0.4 stored no hashes
			s.requireSale(t, ada, twoApples, true)

			for _, storedBy := range []string{name, "flat"} {
				rows := rowsOfRelease05[storedBy]
				s.execute(t, `DELETE FROM stored_replies`)
				s.execute(t, insert, "ada", "k", saleFingerprint, answerOfRelease05(rows.call), now)
				s.execute(t, insert, "module::k", rows.claim, []byte{}, "request", now)
				s.requireSale(t, ada, twoApples, true)
				s.requireKeyReused(t, ada, threeApples)
				s.requireKeyReused(t, newJobContext(t), twoApples)
			}
		})
	}
}

// TestRelease05FindsItsHashes checks the rows for a cluster that goes back. Release 0.5 reads only four lines after a reply.
func TestRelease05FindsItsHashes(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, start := range kioskReleases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t, modulestest.Wire, t.TempDir())
			s.requireSale(t, modulestest.As(t, "ada"), twoApples, false)
			want := rowsOfRelease05[name]

			var answer string
			require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT answer FROM stored_replies WHERE subject = 'ada'`).Scan(&answer))
			require.True(t, json.Valid([]byte(answer)), "release 0.4 decodes the whole answer")
			lines := strings.Split(answer, "\n")
			require.Equal(t, answerOfRelease05(want.call), strings.Join(lines[:5], "\n"))

			var kind string
			require.NoError(t, s.db.QueryRowContext(t.Context(), `SELECT answer FROM stored_replies WHERE key = $1`, want.claim).Scan(&kind))
			require.Equal(t, "request", kind)
		})
	}
}
