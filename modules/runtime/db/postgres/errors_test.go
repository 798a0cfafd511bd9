package postgres

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// Creating the same table concurrently gives only errors that IsAlreadyExists recognises.
func TestTablesMadeAtOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c, err := Parse(postgrestest.Database(t))
	require.NoError(t, err)
	db := c.Open(SessionOptions{Name: "test", Loose: true}, 4)
	defer func() { require.NoError(t, db.Close()) }()
	for round := range 50 {
		var nodes sync.WaitGroup
		for range 4 {
			nodes.Go(func() {
				_, err := db.ExecContext(context.WithoutCancel(t.Context()), fmt.Sprintf("CREATE TABLE IF NOT EXISTS t%d (id bigint PRIMARY KEY)", round))
				if err != nil && !IsAlreadyExists(err) {
					t.Error(err)
				}
			})
		}
		nodes.Wait()
	}
}
