package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A consumer that took partition 0 for its own would commit offsets for it, and warn of records that another consumer has read.
func TestErrorOfTheGroupAssignsNoPartition(t *testing.T) {
	var filter oldRecordFilter
	fetches := kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{Partition: 0, Err: kerr.UnknownMemberID}}}}}}
	_, _, err := filter.dropOldRecords(t.Context(), fetches)
	require.NoError(t, err)
	require.Empty(t, filter.ownPartitions())
}
