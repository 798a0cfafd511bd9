package broker_test

import (
	"errors"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/transport/runtime/delivery/model"
)

// Azure Event Hubs closes the connection if a request has more than 1,046,528 bytes. This test scales that rule down to 64 KiB.
func TestKafkaBoundsTheWholeRequest(t *testing.T) {
	t.Parallel()
	const limit = 64 << 10
	cluster, addr := kafkaCluster(t, kfake.SeedTopics(32, "out"))
	var oversized atomic.Int64
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("shop.test.a"))
	cluster.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if len(formatter.AppendRequest(nil, r, 0)) <= limit {
			return nil, nil, false
		}
		oversized.Add(1)
		return nil, errors.New("the request is too large"), true // kfake closes the connection
	})
	backlog := kafkaEvents(kafkaKeys("k", 600)...)
	for i := range backlog {
		backlog[i].Data = jsonStringOfSize(1250)
	}

	sender := kafkaSender(t, addr, "topic: out, max_request_bytes: 64KiB") // max_bytes keeps its larger default
	require.NoError(t, errors.Join(kafkaSend(t, sender, backlog)...))
	require.Equal(t, len(backlog), kafkaRecordCount(cluster, "out"))

	// An event that fits into no request is parked, also if only the request's own fields make it too large.
	backlog[0].Data, backlog[1].Data, backlog[2].Data = jsonStringOfSize(2*limit), jsonStringOfSize(limit-350), jsonStringOfSize(limit-1000)
	errs := kafkaSend(t, sender, backlog[:3])
	for _, err := range errs[:2] {
		require.ErrorContains(t, err, "max_request_bytes (64KiB)")
		require.Equal(t, model.VerdictPermanent, model.VerdictOf(err))
	}
	require.NoError(t, errs[2])
	require.Zero(t, oversized.Load())
}
