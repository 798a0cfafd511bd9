package release

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRemovedTopicParksOnlyItsHandlersDeliveries(t *testing.T) {
	t.Parallel()
	onBothEngines(t, func(t *testing.T, n *testNode) {
		require.Empty(t, n.deploy("", loanWith(func(inCents) string { return "a" })))
		shardColumn, shard := "", ""
		if n.params.Server != nil {
			shardColumn, shard = ", shard", ", 0"
		}
		for id, d := range []struct{ event, topic, subscriber string }{
			{"01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b70", "loan.made", "fee.events"},
			{"01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b71", "loan.made", "outlet.kafka"},
			{"01a206c4-8b3c-70b2-9f2f-0d8a3d8f6b72", "loan.ended", "fee.events"},
		} {
			n.exec("loan", `INSERT INTO events (id, topic, key, version, schema, time, trace, cause, subscribers, data)
				VALUES ($1, $2, 'a', 0, 1, 0, '', '', $3, $4)`, d.event, d.topic, d.subscriber, []byte(`{}`))
			n.exec("loan", `INSERT INTO deliveries (id, event, subscriber, key, replay, attempts, due, parked, reason`+shardColumn+`)
				VALUES ($1, $2, $3, 'a', '', 0, 0, 0, ''`+shard+`)`, id+1, d.event, d.subscriber)
		}

		withoutTopic := testModule{name: "loan", migrations: []string{createReceipts}}
		require.Equal(t, "loan.made", n.deploy("", withoutTopic))
		require.Empty(t, n.deploy("loan.made", withoutTopic))
		require.Equal(t, 1, n.queryInt("loan", `SELECT count(*) FROM deliveries WHERE parked = 1`))
		require.Equal(t, 1, n.queryInt("loan", `SELECT id FROM deliveries WHERE reason = 'a release has removed the handler'`))
	})
}
