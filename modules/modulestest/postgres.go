package modulestest

import (
	"context"
	"os"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/postgres"
	"holon/modules/runtime/db/postgres/pgserver"
)

// These environment variables configure the tests' database. One selects the engine, SQLite or PostgreSQL, and the other names the
// PostgreSQL server.
const (
	engineVariable = "HOLON_TEST_ENGINE"
	serverVariable = "HOLON_TEST_DATABASE"
)

// envSelectsPostgres reports whether the environment variable HOLON_TEST_ENGINE makes all tests use PostgreSQL.
func envSelectsPostgres(t *testing.T) bool {
	t.Helper()
	engine := os.Getenv(engineVariable)
	if engine != "" && engine != "sqlite" && engine != "postgres" {
		t.Fatalf("%s is %q: use postgres or sqlite", engineVariable, engine)
	}
	return engine == "postgres"
}

// databaseByDir maps a data dir to the address of its PostgreSQL database.
var databaseByDir sync.Map

// databaseForDir returns the address of the database that belongs to a data dir. The first call for a dir creates the database, as
// holon db init does.
func databaseForDir(t *testing.T, dir string, noSuperuser bool) string {
	t.Helper()
	if address, ok := databaseByDir.Load(dir); ok {
		return address.(string)
	}
	server, name := os.Getenv(serverVariable), pgserver.NewDatabaseName()
	isExternal := server != ""
	if !isExternal {
		bin := pgserver.FindBinDir(t, "install one (apt-get install postgresql), or set "+serverVariable+"=postgres://user@host:5432/postgres")
		server = pgserver.SharedServer(t, bin).URL("postgres")
	}
	admin, address := parseAddress(t, server), addressWithDatabase(server, name)
	if isExternal { // a server that the tests have started is removed with all its databases
		t.Cleanup(func() { dropDatabase(t, admin, name) })
	} else if noSuperuser {
		address += "&user=" + name
	}
	_, err := postgres.Prepare(t.Context(), admin, parseAddress(t, address), nil)
	require.NoError(t, err, "cannot create a database on %s: %s must name a running server, and a role with CREATEDB", admin.Where(), serverVariable)
	databaseByDir.Store(dir, address)
	t.Cleanup(func() { databaseByDir.Delete(dir) })
	return address
}

func parseAddress(t *testing.T, address string) postgres.Config {
	t.Helper()
	c, err := postgres.Parse(address)
	require.NoError(t, err, "%s is not a valid PostgreSQL address", serverVariable)
	return c
}

// addressWithDatabase changes the database in an address, which is a URL or a list of keywords and values. It appends a dbname
// parameter, because the last occurrence of a parameter takes precedence.
func addressWithDatabase(address, name string) string {
	switch {
	case !strings.HasPrefix(address, "postgres://") && !strings.HasPrefix(address, "postgresql://"):
		return address + " dbname=" + name
	case strings.Contains(address, "?"):
		return address + "&dbname=" + name
	}
	return address + "?dbname=" + name
}

func dropDatabase(t *testing.T, admin postgres.Config, name string) {
	db := admin.Open(postgres.SessionOptions{Name: "holon test", Loose: true, Patient: true}, 1)
	defer func() { _ = db.Close() }() // only the statement's result matters
	_, err := db.ExecContext(context.Background(), "DROP DATABASE IF EXISTS "+name)
	if err != nil { // a connection may still be open. FORCE is not tried first, because it can be refused while autovacuum runs
		_, err = db.ExecContext(context.Background(), "DROP DATABASE IF EXISTS "+name+" WITH (FORCE)")
	}
	if err != nil && !t.Failed() {
		t.Errorf("cannot drop the test database %s: %v", name, err)
	}
}

// postgresConnector returns the value for the field modules.Node.Server: a function that gives each module a moduledb.Server of its own
// for the PostgreSQL database at address. It returns nil if address is empty.
func postgresConnector(t *testing.T, address string) func(module string) *moduledb.Server {
	t.Helper()
	if address == "" {
		return nil
	}
	database := parseAddress(t, address)
	return func(string) *moduledb.Server { return &moduledb.Server{Database: database} }
}
