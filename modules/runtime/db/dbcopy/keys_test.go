package dbcopy_test

import (
	"context"
	"crypto/rand"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/dbcopy"
	"holon/modules/runtime/db/sqlconn"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/runtime/testkit/testenv"
)

func TestKeysOfRelease06GetTheirListedForms(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var long strings.Builder
	for long.Len() < 3000 {
		long.WriteString(rand.Text())
	}
	keys := []string{"café"[:4], "a\x00b", long.String()}
	dir, server := t.TempDir(), database(t)
	m := open(t, dir, nil)
	for _, key := range keys {
		m.write(t, func(ctx context.Context, _ sqlconn.DBTX) error {
			e := &model.Event{Topic: "order.created", Key: key, Schema: 1, Time: time.Now(), Data: []byte("{}")}
			timer := model.Timer{Topic: "order.late", Key: key, Due: time.Now(), Schema: 1, Data: []byte("{}")}
			return errors.Join(m.Ports().Log.Append(ctx, e, []string{"mail"}, func([]model.Delivery) {}), m.Ports().Timers.SetTimer(ctx, timer, func() {}))
		})
	}
	m.close(t)
	_, err := copyFunc((*dbcopy.Copier).CopyToPostgres).run(t, dir, server, nil)
	require.NoError(t, err)
	m = open(t, dir, server)
	for _, key := range keys {
		timers, err := m.Ports().Timers.Timers(t.Context(), "order.late", tenancy.ListedKey(key), 10)
		require.NoError(t, err)
		require.Len(t, timers, 1)
	}
}
