package release

import (
	"context"
	"errors"
	"testing"
	"testing/fstest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/replies"
	"holon/transport/contract"
	"holon/transport/rpc"
	"holon/transport/runtime/calls/dispatch"
)

type (
	keyedPayment struct{ Once contract.Once }
	paidCents    struct{ ID, Cents int }
	paidAmount   struct{ ID, Amount int }
	owedCents    struct{ Days, Cents int }
)

func tillMethod[Req, Reply any](name string) contract.Method[Req, Reply] {
	return contract.Method[Req, Reply]{Name: "till." + name, Callers: []contract.Caller{contract.Gateway}}
}

// deployTill deploys a module that stores replies, and returns the names of the changes for which that is refused.
func deployTill(n *testNode, methods ...contract.Described) (stored *replies.Store, refused string) {
	n.t.Helper()
	n.stop()
	p := n.params
	p.Module = "till"
	p.Migrations = fstest.MapFS{}
	db, err := moduledb.New(p)
	require.NoError(n.t, err)
	n.dbs = append(n.dbs, db)
	n.pools["till"] = moduledb.SQL(db)
	eventlog.New(db)
	stored = replies.New(db, p.Log)
	store := NewStore(db, nil)
	store.AddReplies(stored)
	declared := Declare([]Module{{Name: "till", Contract: contract.Contract{Module: "till", Major: 1, Methods: methods}}})
	d := Deploy{Declared: declared, Stores: []*Store{store}, Log: p.Log}
	err = d.Open(n.t.Context())
	if e, ok := errors.AsType[*RefusedError](err); ok {
		return nil, e.AcceptableNames()
	}
	require.NoError(n.t, err)
	return stored, ""
}

// storeReply calls a method whose handler stores a paidCents, whatever its own reply is.
func storeReply[Reply any](n *testNode, stored *replies.Store, m contract.Method[keyedPayment, Reply]) {
	d, err := dispatch.New(dispatch.Params{Log: n.params.Log, Metrics: prometheus.NewRegistry()})
	require.NoError(n.t, err)
	handler := rpc.Handle(m, func(ctx context.Context, r keyedPayment) (reply Reply, err error) {
		_, _, err = replies.Do(ctx, stored, "payment", r.Once, func(context.Context) (paidCents, error) { return paidCents{1, 5}, nil })
		return reply, err
	})
	require.NoError(n.t, d.Register(contract.Contract{Module: "till", Major: 1, Methods: []contract.Described{m}}, handler))
	d.Serve("till")
	_, err = rpc.Bind(d.For(contract.Gateway), m)(n.t.Context(), keyedPayment{contract.Once{Key: "k"}})
	require.NoError(n.t, err)
}

func TestChangedReplyCountsOnlyItsMethod(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		pay := tillMethod[keyedPayment, paidCents]("pay")
		refund := tillMethod[keyedPayment, paidCents]("refund")
		stored, _ := deployTill(n, pay, refund)
		storeReply(n, stored, pay)
		_, refused := deployTill(n, tillMethod[keyedPayment, paidAmount]("pay"), refund)
		require.Equal(t, "till.pay.reply:cents", refused)
		_, refused = deployTill(n, pay, tillMethod[keyedPayment, paidAmount]("refund"))
		require.Empty(t, refused)
	})
}

func TestMethodMayStoreTheReplyTypeOfAnother(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		pay := tillMethod[keyedPayment, bool]("pay")
		stored, _ := deployTill(n, pay, tillMethod[int, paidCents]("get"))
		storeReply(n, stored, pay)
		_, refused := deployTill(n, pay, tillMethod[int, paidAmount]("get"))
		require.Equal(t, "till.get.reply:cents", refused)
	})
}

func TestRepliesThatNameNoMethod(t *testing.T) {
	t.Parallel()
	const ofKeyedCall, ofMadeUpKey = "\n \n\t\r\n \n ", "\n \n \n \n "
	onBothEngines(t, func(t *testing.T, n *testNode) {
		pay := tillMethod[keyedPayment, paidCents]("pay")
		for answer, want := range map[string]string{
			`{"ID":1,"Cents":5}` + ofKeyedCall:           "till.pay.reply:cents",
			`{"ID":1,"Cents":5}` + ofMadeUpKey:           "till.get.reply:cents,till.pay.reply:cents",
			`{"ID":1,"Cents":5,"Later":1}` + ofKeyedCall: "till.pay.reply:cents",
			`{"Days":1,"Cents":5}`:                       "till.owed.reply:cents",
			`{"Cents":5}`:                                "till.get.reply:cents,till.owed.reply:cents,till.pay.reply:cents",
		} {
			deployTill(n, pay, tillMethod[int, paidCents]("get"), tillMethod[int, owedCents]("owed"))
			n.exec("till", `DELETE FROM stored_replies`)
			n.exec("till", `INSERT INTO stored_replies (subject, operation, key, fingerprint, answer, created_at)
		VALUES ('', 'payment', 'k', $1, $2, $3)`, []byte{}, answer, time.Now().UnixMicro())
			_, refused := deployTill(n, tillMethod[keyedPayment, paidAmount]("pay"), tillMethod[int, paidAmount]("get"),
				tillMethod[int, struct{ Days, Amount int }]("owed"))
			require.Equal(t, want, refused, answer)
		}
	})
}
