package watching_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/testenv"
)

// skyDatabase is one node's access to the shared database of the module sky.
type skyDatabase struct {
	t   *testing.T
	log *eventlog.Log
	sql *moduledb.Queries[sqlconn.DBTX]
}

// newSkyDatabase creates a database behind a transaction pooler, and returns a function that opens it.
func newSkyDatabase(t *testing.T) (open func() skyDatabase) {
	t.Helper()
	testenv.Slow(t)
	t.Parallel()
	server, err := postgres.Parse(postgrestest.Pooler(t, postgrestest.Database(t), "transaction"))
	require.NoError(t, err)
	_, err = postgres.Prepare(t.Context(), server, server, []string{"sky"})
	require.NoError(t, err)
	return func() skyDatabase {
		db, err := moduledb.New(moduledb.Params{
			Module: "sky", Dir: t.TempDir(), Migrations: fstest.MapFS{}, Log: slog.New(slog.DiscardHandler), Server: &moduledb.Server{Database: server},
		})
		require.NoError(t, err)
		raw := func(_ context.Context, c sqlconn.DBTX) (sqlconn.DBTX, error) { return c, nil }
		d := skyDatabase{t: t, log: eventlog.New(db), sql: moduledb.Bind(db, raw)}
		require.NoError(t, db.Open(t.Context()))
		t.Cleanup(func() { require.NoError(t, db.Close(context.Background())) })
		return d
	}
}

// commit stores an event of a tenant, and tells no watcher, like a node that is killed at that moment.
func (d skyDatabase) commit(tenantID int, data string) *model.Event {
	e := &model.Event{Topic: counted.Name, Key: "k", Schema: 1, Time: time.Now(), Data: []byte(data)}
	model.SetEncodedValuesOfEvent(e, fmt.Sprint("tenant=", tenantID))
	require.NoError(d.t, d.sql.Write(d.t.Context(), func(ctx context.Context, _ sqlconn.DBTX) error {
		return d.log.Ports().Log.AppendLast(ctx, e, nil, func([]model.Delivery) {})
	}))
	return e
}

// replica is a node that runs sky on the shared database.
type replica struct {
	*node
	db skyDatabase
}

func (c *cluster) startReplica(name string, db skyDatabase) replica {
	r := replica{c.startNode(name, "sky", "eye"), db}
	r.hub.StartSending(c.t.Context(), "sky", db.log)
	return r
}

// publish commits the numbers from 1 to count, for the tenants 1 and 2 in turn. It returns what a watcher must receive.
func (r replica) publish(count int) (texts []string) {
	for i := 1; i <= count; i++ {
		r.hub.CommitHooks(topics)[counted.Name](r.db.commit(1+i%2, strconv.Itoa(i)))
		texts = append(texts, fmt.Sprint(1+i%2, ": ", i))
	}
	return texts
}

// requireExactly requires that each watcher receives the texts, a last event that only the log has, and nothing else. Another node's copy
// of the last event may overtake what the watcher's own node has yet to read.
func (d skyDatabase) requireExactly(want []string, watchers ...<-chan string) {
	d.t.Helper()
	const last = "9: 0"
	d.commit(9, "0")
	for i, received := range watchers {
		var got []string
		for len(got) <= len(want) || !slices.Contains(got, last) {
			select {
			case text := <-received:
				got = append(got, text)
			case <-time.After(time.Minute):
				require.FailNow(d.t, "an event has not arrived", "watcher %d got %q", i, got)
			}
		}
		require.ElementsMatch(d.t, slices.Concat(want, []string{last}), got, "watcher %d", i)
	}
}

func TestUnjoinedReplicasGetEachOthersEvents(t *testing.T) {
	open := newSkyDatabase(t)
	other := open()
	other.commit(1, "99") // from before the start
	a, b := newCluster(t).startReplica("a", open()), newCluster(t).startReplica("b", open())
	onA, onB := a.watchTenants(t), b.watchTenants(t)
	other.requireExactly(a.publish(10), onA, onB)

	b.hub.StopSending(t.Context(), "sky")
	want := a.publish(3)
	b.hub.StartSending(t.Context(), "sky", open().log)
	other.requireExactly(want, onA, onB) // the restart of the module loses nothing
}

// TestPartlyJoinedReplicasGetEachEventOnce also has a gateway without the database.
func TestPartlyJoinedReplicasGetEachEventOnce(t *testing.T) {
	open := newSkyDatabase(t)
	c := newCluster(t)
	a, b, gateway := c.startReplica("a", open()), c.startReplica("b", open()), c.startNode("gateway", "eye")
	alone := newCluster(t).startReplica("alone", open())
	watchers := []<-chan string{a.watchTenants(t), b.watchTenants(t), gateway.watchTenants(t), alone.watchTenants(t)}
	publishOnAll := func() []string { return slices.Concat(a.publish(4), b.publish(4), alone.publish(4)) }

	c.setInstances(a.node, gateway)
	c.setInstances(b.node, gateway)
	alone.db.requireExactly(publishOnAll(), watchers...)

	want := publishOnAll() // a and b join while they have events to read
	c.setInstances(a.node, a.node, b.node, gateway)
	c.setInstancesOf("sky", a.node, a.node, b.node)
	alone.db.requireExactly(append(want, publishOnAll()...), watchers...)
	alone.db.requireExactly(publishOnAll(), watchers...)

	c.setInstancesOf("sky", a.node)
	alone.db.requireExactly(publishOnAll(), watchers...)
}

// TestEventsOfRelease06ArriveOnce has a joined replica that sends no ids. All its events look the same.
func TestEventsOfRelease06ArriveOnce(t *testing.T) {
	open := newSkyDatabase(t)
	old, n := open(), newCluster(t).startReplica("new", open())
	received := n.watchTenants(t)
	send := func(e *model.Event) {
		body, err := json.Marshal(map[string]any{"events": []any{
			map[string]any{"topic": e.Topic, "schema": e.Schema, "cause": e.Cause, "data": json.RawMessage(e.Data)},
		}})
		require.NoError(t, err)
		require.NoError(t, n.hub.Dispatcher.HandleRequest(t.Context(), &wire.Request{Method: "eye.eye#watch", Caller: "sky", Body: body}, new(bytes.Buffer)))
	}
	send(old.commit(1, " 7"))
	send(old.commit(1, " 7"))
	delayed := old.commit(1, " 7")
	old.requireExactly([]string{"1: 7", "1: 7", "1: 7"}, received)
	send(delayed)
	old.requireExactly(nil, received)
}
