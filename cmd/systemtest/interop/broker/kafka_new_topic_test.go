package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

func TestKafkaStartLatestReadsAllOfATopicThatIsCreatedAgain(t *testing.T) {
	s := newOffsetResetFixture(t)
	s.produce(history{}.nextN(3, "k-skipped"))
	s.startNodeAt("latest")
	s.requireEffects()

	s.restart(func() {
		require.NoError(t, s.kafka.DeleteTopic("in"))
		require.NoError(t, s.kafka.CreateTopic("in", 1, nil))
		s.writer = kafkaClient(t, s.addr) // the old client knows only the old topic's id
		s.produce(s.want.nextN(20, "k"))
	})
	s.requireEffects()

	// A topic of the same name in another cluster was not created again. It may be a mirror, so start: latest applies.
	s.node().Stop()
	s.kafka, s.addr = kafkaCluster(t, kfake.SeedTopics(1, "in"))
	s.writer = kafkaClient(t, s.addr)
	s.produce(history{}.nextN(3, "k-mirrored"))
	s.startNodeAt("latest")
	s.requireEffects()
}
