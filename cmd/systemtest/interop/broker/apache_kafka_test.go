package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest/testenv"
)

func TestApacheKafkaTakesEvents(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 1, nil)
	sender := kafkaSender(t, k.brokers[0].addr, "topic: orders, create: true")
	require.Equal(t, []error{nil, nil}, kafkaSend(t, sender, kafkaEvents("a", "b")))
}
