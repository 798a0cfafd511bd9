package modules_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"
	"google.golang.org/protobuf/types/known/typepb"

	"holon/modules"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/testkit/testenv"
)

var keepReleaseFlag = flag.String("keep-release", "", "the release of this source, for which TestKeepRelease makes testdata/releases/RELEASE")

// fieldAdded has a protobuf message whose canonical JSON differs from that of encoding/json.
var fieldAdded = contract.Topic[*typepb.Field]{Name: "pay.field_added", Schema: 1, Key: (*typepb.Field).GetJsonName}

var keptKey = contract.Once{Key: "k", Fingerprint: []byte("\x00\xff")}

// keptModule is a module that uses the formats which holon's own modules do not.
type keptModule struct {
	*node
	outbox  *events.Outbox
	replies *idempotency.Store
}

// startKeptModule passes a description of each delivered event to handle.
func startKeptModule(t *testing.T, s nodeSetup, handle func(context.Context, string) error, adapters ...broker.Adapter) *keptModule {
	t.Helper()
	m, inbound := new(keptModule), []contract.AnyTopic{paid, refunded}
	s.change = func(p *kernel.Placement) {
		p.All[0] = kernel.Open(modules.New(contract.Contract{Module: "pay", Topics: []contract.AnyTopic{paid, refunded, fieldAdded}},
			modules.Database(nil), fx.Populate(&m.outbox, &m.replies),
			modules.On(paid, func(ctx context.Context, p payment) error {
				return handle(ctx, fmt.Sprintf("%s paid %d in %q", p.Account, p.N, events.AttributesOf(ctx)["shop"]))
			}),
			modules.On(fieldAdded, func(ctx context.Context, f *typepb.Field) error { return handle(ctx, describeField(f)) })))
		p.All[0].Inbound, p.Inlets[0].Adapters, p.Inlets[0].IDHeader = inbound, adapters, "id"
		p.Delivery.Retry = []time.Duration{time.Millisecond}
	}
	m.node = startInletNode(t, s)
	return m
}

func describeField(f *typepb.Field) string { return f.GetJsonName() + " " + f.GetKind().String() }

// TestKeptReleases opens the databases that releases wrote with TestKeepRelease. Each has a stored reply, a parked incoming message, an
// event with attributes, and an event with a protobuf message.
func TestKeptReleases(t *testing.T) {
	testenv.Slow(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	folders, err := filepath.Glob("testdata/releases/*")
	require.NoError(t, err)
	require.NotEmpty(t, folders)
	for _, folder := range folders {
		t.Run(filepath.Base(folder), func(t *testing.T) {
			onBothEngines(t, func(t *testing.T, s nodeSetup) { checkKeptRelease(t, s, folder) })
		})
	}
}

func checkKeptRelease(t *testing.T, s nodeSetup, folder string) {
	s.dir = t.TempDir()
	// A reply expires after a day, so its time is shifted before the module starts.
	renew := fmt.Sprint("stored_replies SET created_at = ", time.Now().UnixMicro())
	if s.database == "" {
		require.NoError(t, os.CopyFS(s.dir, os.DirFS(filepath.Join(folder, "data"))))
		execute(t, "sqlite", filepath.Join(s.dir, "pay.db"), "UPDATE "+renew)
	} else {
		dump, err := os.ReadFile(filepath.Join(folder, "database.sql"))
		require.NoError(t, err)
		execute(t, "pgx", s.database, string(dump)+"UPDATE pay."+renew)
	}
	var handled syncList[string]
	m := startKeptModule(t, s, func(ctx context.Context, event string) error {
		return storage.AfterCommit(ctx, func() { handled.add(event) })
	}, builtInAdapters("schema-registry")...)

	reply, found, err := idempotency.Find[*typepb.Field](t.Context(), m.replies, "pay.add_field", keptKey)
	require.NoError(t, err)
	require.True(t, found)
	require.Equal(t, "total TYPE_INT64", describeField(reply))

	_, err = m.host.Events().Retry(t.Context(), model.Filter{State: model.Parked})
	require.NoError(t, err)
	m.awaitDeliveries(t)
	require.ElementsMatch(t, []string{"total TYPE_INT64", `ada paid 1 in ""`, `bob paid 2 in "größer & more"`}, handled.all())
}

// TestKeepRelease writes the fixtures for TestKeptReleases. Run it only on the source of a release, as CONTRIBUTING.md describes.
func TestKeepRelease(t *testing.T) {
	if *keepReleaseFlag == "" {
		t.Skip("on demand: -keep-release RELEASE")
	}
	folder := filepath.Join("testdata", "releases", *keepReleaseFlag)
	require.NoError(t, os.MkdirAll(folder, 0o755))
	onBothEngines(t, func(t *testing.T, s nodeSetup) {
		s.dir = t.TempDir()
		m := startKeptModule(t, s, func(context.Context, string) error { return errors.New("left for a later release") })
		_, _, err := idempotency.Do(t.Context(), m.replies, "pay.add_field", keptKey, func(ctx context.Context) (*typepb.Field, error) {
			field := &typepb.Field{JsonName: "total", Kind: typepb.Field_TYPE_INT64}
			return field, m.outbox.Publish(ctx, fieldAdded.Fact(field))
		})
		require.NoError(t, err)
		withAttributes := kafkaRecord(2, "", `{"account":"bob","n":2}`, "id", "b")
		withAttributes.Attributes = map[string]string{"specversion": "1.0", "id": "b", "source": "/bank", "type": "paid", "shop": "größer & more"}
		// The first message needs an adapter, so the inlet parks it. Its retry succeeds only if the header id was kept.
		m.store(t, kafkaRecord(1, "", registryPrefix+`{"account":"ada","n":1}`, "id", "a"), withAttributes)
		m.awaitDeliveries(t)
		require.Len(t, m.entries(t, model.Parked), 3)
		m.stop(t)
		if s.database == "" {
			require.NoError(t, os.CopyFS(filepath.Join(folder, "data"), os.DirFS(s.dir)))
			return
		}
		dump, err := exec.CommandContext(t.Context(), "pg_dump", "--no-owner", "--inserts", s.database).Output()
		require.NoError(t, err)
		// Remove the comments with the empty lines around them, and what only psql understands. Other empty lines may be part of a value.
		dump = regexp.MustCompile(`(?m)^\n*(--.*|\\.*)\n+`).ReplaceAll(dump, nil)
		require.NoError(t, os.WriteFile(filepath.Join(folder, "database.sql"), dump, 0o644))
	})
}
