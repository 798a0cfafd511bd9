package systemtest

import (
	"database/sql"
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
	"holon/modules/storage/postgres/postgrestest"
)

// TestDatabaseThatSortsByALanguage moves a shop to a database that sorts "aa" after "z" and digits by their value, and back. Its address
// has the form key=value, and its schemas have a prefix.
func TestDatabaseThatSortsByALanguage(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	admin := postgrestest.Start(t).Database(t)
	db, err := sql.Open("pgx", admin)
	require.NoError(t, err)
	_, err = db.ExecContext(t.Context(), `CREATE DATABASE danish TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'da-u-kn'`)
	require.NoError(t, err)
	require.NoError(t, db.Close())
	server, err := url.Parse(admin)
	require.NoError(t, err)
	address := fmt.Sprintf("host=%s port=%s user=holon dbname=danish", server.Hostname(), server.Port())

	out := printedBy(t, nil, "db", "init", address+" password=hunter2", "--database-prefix", "shop_")
	require.Contains(t, out, "made schema shop_order\n")
	require.Contains(t, out, "can read the password in the list of processes")
	require.Contains(t, out, "next: holon run --database '"+address+"' --database-prefix shop_\n")

	dir := t.TempDir()
	node := start(t, dir)
	ada := &person{t: t, url: node.URL}
	user := ada.register("ada@example.com")
	var placed []string
	place := func() {
		for range 20 {
			placed = append(placed, ada.ask(201, "POST", "/orders", oneBook).field(t, "id"))
		}
		var listed []string
		for _, o := range slices.Backward(ada.allOrders()) {
			listed = append(listed, o.ID)
		}
		require.Equal(t, placed, listed)
		ada.agrees(user)
	}
	place()
	node.Stop()

	runBinary(t, binary, "db", "copy", "--from", dir, "--to", address, "--database-prefix", "shop_")
	node = start(t, dir, "--database", address, "--database-prefix", "shop_")
	ada.url = node.URL
	place()
	require.Contains(t, holon(t, "events", "ls", "--data-dir", dir), placed[len(placed)-1])
	node.Stop()
	node.RequireNoOutput("bytewise.txt")
	runBinary(t, binary, "db", "copy", "--from", address, "--to", dir, "--database-prefix", "shop_")
}
