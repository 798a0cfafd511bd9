package pg_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/pg"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/runtime/db/store"
	"holon/transport/runtime/testkit/testenv"
)

const allSchemas = `SELECT string_agg(nspname::text, ' ' ORDER BY nspname) FROM pg_namespace WHERE nspname !~ '^(pg_|information)'`

// newRole returns a role without any rights, and the address for it.
func newRole(t *testing.T, address string) (role, its string) {
	t.Helper()
	role = "app_" + strings.ToLower(rand.Text())
	storagetest.AsAdmin(t, address, "CREATE ROLE "+role+" LOGIN", "SELECT 1")
	u, err := url.Parse(address)
	require.NoError(t, err)
	u.User = url.User(role)
	return role, u.String()
}

func logOf(p *moduledb.Params) *storagetest.LogBuffer {
	l := &storagetest.LogBuffer{}
	p.Log = slog.New(slog.NewTextHandler(l, nil))
	return l
}

// openInBackground opens a store in the background, and closes it at the end of the test.
func openInBackground(t *testing.T, p moduledb.Params) (storagetest.Store, <-chan error) {
	t.Helper()
	s, opened := storagetest.NewStore(t, p), make(chan error, 1)
	go func() { opened <- s.Open(t.Context()) }()
	t.Cleanup(func() { require.NoError(t, s.Close(context.WithoutCancel(t.Context()))) }) // which waits for Open
	return s, opened
}

// TestNodesMakeTheirSchema starts nodes at once, beside another application whose tables in public have the same names.
func TestNodesMakeTheirSchema(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	var theirs, count []string
	for _, table := range []string{"goose_db_version", "goose_lock", "notes", "orders", "holon_store", "holon_needs", "holon_nodes", "holon_migrations"} {
		theirs = append(theirs, "CREATE TABLE "+table+" AS SELECT 99 AS version_id, true AS is_applied, 'user' AS module")
		count = append(count, "(SELECT count(*) FROM "+table+")")
	}
	storagetest.AsAdmin(t, address, append(theirs, "SELECT 1")...)
	var nodes []storagetest.Store
	var results []<-chan error
	for _, prefix := range []string{"", "", "", "shop_"} {
		p := storagetest.NodeAt(t, address)
		p.Server.Prefix = prefix
		s, opened := openInBackground(t, p)
		nodes, results = append(nodes, s), append(results, opened)
	}
	for _, opened := range results {
		require.NoError(t, <-opened)
	}
	require.NoError(t, nodes[0].Insert(t.Context(), "a", "1"))
	require.Len(t, nodes[2].All(t, t.Context()), 1)
	require.Empty(t, nodes[3].All(t, t.Context()))
	require.NoError(t, nodes[3].CheckSchema(t.Context()))
	require.Equal(t, "order public shop_order", storagetest.AsAdmin(t, address, allSchemas))
	require.Equal(t, "11111111", storagetest.AsAdmin(t, address, "SELECT concat("+strings.Join(count, ", ")+")"))

	p := storagetest.NodeAt(t, address)
	p.Module = "public"
	require.Error(t, storagetest.NewStore(t, p).Open(t.Context()))
	p.Module, p.Server.Prefix = strings.Repeat("a", 60), "shop_"
	_, err := moduledb.New(p)
	require.ErrorContains(t, err, "65 bytes")
}

func TestRefusalLeavesNoSchema(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	inFile := storagetest.Params(t.TempDir())
	storagetest.OpenAndClose(t, inFile)
	inFile.Server = storagetest.ServerAt(t, address)
	require.ErrorAs(t, storagetest.NewStore(t, inFile).Open(t.Context()), new(*pg.InFileError))

	p := storagetest.NodeAt(t, address)
	require.NoError(t, storagetest.NewStore(t, p).Validate(t.Context()))
	require.Equal(t, "public", storagetest.AsAdmin(t, address, allSchemas))
	storagetest.OpenAndClose(t, p)
	p.Server.Prefix = "shop_"
	require.ErrorAs(t, storagetest.NewStore(t, p).Validate(t.Context()), new(*store.OtherStoreError))
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), new(*store.OtherStoreError))

	storagetest.AsAdmin(t, address, `ALTER SCHEMA "order" RENAME TO order_replaced_1`, `CREATE SCHEMA auth CREATE TABLE goose_db_version (id int)`, "SELECT 1")
	p = storagetest.NodeAt(t, address)
	require.ErrorContains(t, storagetest.NewStore(t, p).Open(t.Context()), "was moved")
	p.Module = "auth"
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), new(*store.ForeignError))
	require.Equal(t, "auth order_replaced_1 public", storagetest.AsAdmin(t, address, allSchemas))
}

// TestRoleWithFewRights runs each GRANT that an error names, until the node starts.
func TestRoleWithFewRights(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	role, limited := newRole(t, address)
	p := storagetest.NodeAt(t, limited)
	var none *pg.NoSchemaError
	require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &none)
	require.Regexp(t, "^GRANT CREATE ON DATABASE test_.* TO "+role, none.Grant)

	owner, owners := newRole(t, address)
	storagetest.AsAdmin(t, address, strings.Replace(none.Grant, role, owner, 1), "SELECT 1")
	storagetest.OpenAndClose(t, storagetest.NodeAt(t, owners))
	grant := func(p moduledb.Params) string {
		t.Helper()
		var denied *pg.GrantError
		require.ErrorAs(t, storagetest.NewStore(t, p).Open(t.Context()), &denied)
		storagetest.AsAdmin(t, address, append(strings.Split(denied.Grant, "; "), "SELECT 1")...)
		return denied.Grant
	}
	require.NotContains(t, grant(p), "CREATE")
	storagetest.AsAdmin(t, address, `CREATE SEQUENCE "order".ids`, `GRANT USAGE ON "order".ids TO `+role, "SELECT 1")
	log := logOf(&p)
	s := storagetest.OpenStore(t, p)
	require.NoError(t, s.Insert(t.Context(), "a", "1"))
	require.Contains(t, log.String(), "GRANT USAGE, SELECT ON ALL SEQUENCES", "which only later work needs")

	next := serverRelease(t, p, "0.2.0", "ALTER TABLE notes ADD COLUMN colour text")
	require.Contains(t, grant(next), "SEQUENCES")
	require.Contains(t, grant(next), "GRANT "+owner+" TO "+role)
	storagetest.OpenAndClose(t, next)
}

// TestUpgradeByAnotherRole checks that the schema's owner can use the tables that another role has created.
func TestUpgradeByAnotherRole(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	owner, owners := newRole(t, address)
	other, others := newRole(t, address)
	storagetest.AsAdmin(t, address, `CREATE SCHEMA "order" AUTHORIZATION `+owner, "SELECT 1")
	storagetest.OpenAndClose(t, storagetest.NodeAt(t, owners))
	storagetest.AsAdmin(t, address, `DROP TABLE "order".holon_nodes`, `GRANT ALL ON SCHEMA "order" TO `+other,
		`GRANT ALL ON ALL TABLES IN SCHEMA "order" TO `+other, "SELECT 1")
	storagetest.OpenAndClose(t, storagetest.NodeAt(t, others))
	storagetest.OpenAndClose(t, storagetest.NodeAt(t, owners))
}

func TestSchemaOfAnotherProgram(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	of := func(program string) moduledb.Params {
		p := storagetest.NodeAt(t, address)
		p.Server.Program = program
		return p
	}
	programs := func() string {
		return storagetest.AsAdmin(t, address, `SELECT string_agg(program, ' ' ORDER BY program) FROM "order".holon_programs`)
	}
	// A release that records nothing has made the schema, for two programs.
	early := of("")
	storagetest.OpenAndClose(t, early)
	storagetest.AsAdmin(t, address, `DROP TABLE "order".holon_programs`, "SELECT 1")
	storagetest.OpenAndClose(t, of("shop"))
	var other *pg.OtherProgramError
	require.ErrorAs(t, storagetest.NewStore(t, of("blog")).Open(t.Context()), &other)
	require.Equal(t, []string{"shop"}, other.Others)

	early.Server.Program = "till"
	log := logOf(&early)
	storagetest.OpenAndClose(t, early)
	require.Contains(t, log.String(), "another program uses", "its data dir has used the store")

	joins := of("worker")
	joins.Server.Joining = true
	for _, shared := range []bool{false, false, true} {
		s := storagetest.NewStore(t, joins)
		require.NoError(t, s.Open(t.Context()))
		require.Equal(t, !shared, errors.As(s.Admit(t.Context(), shared), &other))
		require.NoError(t, s.Close(t.Context()))
	}
	require.Equal(t, "shop till worker", programs())
	joins.Server.Program = "blog"
	require.ErrorAs(t, storagetest.NewStore(t, serverRelease(t, joins, "2", "DROP TABLE tags")).Open(t.Context()), &other, "before it migrates")

	renamed := of("store")
	renamed.NewStore = true
	storagetest.OpenAndClose(t, renamed)
	require.Equal(t, "store", programs())
	require.ErrorAs(t, storagetest.NewStore(t, of("shop")).Open(t.Context()), &other)
}

// TestConnectionLostDuringTheStart cuts the connection of one node early in its start, of the next one later, and so on.
func TestConnectionLostDuringTheStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	address := postgrestest.Database(t)
	whole := postgrestest.StartLink(t, address, 0)
	var responses atomic.Int64
	whole.CutIf(func([]byte) bool { responses.Add(1); return false })
	storagetest.OpenStore(t, storagetest.NodeAt(t, whole.Address))
	const nodes = 8
	var results []<-chan error
	for i := range int64(nodes) {
		link, left := postgrestest.StartLink(t, address, 0), new(atomic.Int64)
		left.Store(responses.Load() * (i + 1) / nodes)
		link.CutIf(func([]byte) bool { return left.Add(-1) == 0 })
		p := storagetest.NodeAt(t, link.Address)
		p.Server.Prefix = string(rune('a'+i)) + "_"
		_, opened := openInBackground(t, p)
		results = append(results, opened)
	}
	for i, opened := range results {
		require.NoError(t, <-opened, "node %d", i)
	}
}
