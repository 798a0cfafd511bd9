//go:build linux

package systemtest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestDatabaseCopyAsWritten moves the data to a server and back while orders come in. A copy that is typed while a node still runs is
// refused, also for a replica that the operator has forgotten.
func TestDatabaseCopyAsWritten(t *testing.T) {
	testenv.LongProof(t)
	manual(t)
	o, database := newOperator(t), newDatabase(t)
	o.means("postgres://holon@127.0.0.1:5432/holon", database)
	ways := procedure(t, "database.md", "Move data")
	require.Len(t, ways, 2)
	there, back := ways[0], ways[1]
	o.run("--name shop")
	o.open()

	require.Contains(t, o.enter(exit.InUse, there[1]), "stop node shop")
	require.Contains(t, o.follow(there), "next: holon run --database "+database+"\n")

	o.run("--name replica --database " + database + joined)
	o.follow(back[:1])
	require.Contains(t, o.enter(exit.InUse, back[1]), "a running node uses the data of module order")
	o.follow([]string{"holon drain replica --exit"})
	require.Contains(t, o.follow(back[1:]), "next: holon run\n")
	o.check()
}
