package broker_test

import (
	"context"
	"fmt"
	"net/url"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// kafkaLoop is three replicas whose outlet writes to a topic that their inlet reads.
type kafkaLoop struct {
	*brokerLink
	kafka      *apacheKafka
	kafkaTopic kafkaTopic
	// probes has the events that measure stalls.
	probes history
}

func startKafkaLoop(t *testing.T, k *apacheKafka) *kafkaLoop {
	topic := k.createTopic(t, "loop", kafkaPartitions)
	link := &brokerLink{
		cluster: newCluster(t, postgrestest.Database(t), 3), kind: "kafka", topic: publicTopic("kafka"), outlet: "outlet.kafka",
		target: topic.target(), source: new(topic.source(apacheSessionTimeout)),
	}
	link.start(t, linkSettings(link))
	l := &kafkaLoop{brokerLink: link, kafka: k, kafkaTopic: topic, probes: history{}}
	l.awaitGroup(t, 3, kafkaPartitions)
	return l
}

// awaitGroup waits until the inlet's group has so many members, and they share so many partitions.
func (l *kafkaLoop) awaitGroup(t *testing.T, members, partitions int) (memberIDs []string) {
	t.Helper()
	await(t, "a stable group", func() error {
		groups, err := l.kafka.admin.DescribeGroups(t.Context(), "loop")
		group := groups["loop"]
		assigned := len(group.AssignedPartitions()["loop"])
		memberIDs = nil
		for _, m := range group.Members {
			memberIDs = append(memberIDs, m.MemberID)
		}
		stable := group.State == "Stable" && len(memberIDs) == members && assigned == partitions
		return errorUnless(stable, "the group is %q, with %d members and %d partitions (%v)", group.State, len(memberIDs), assigned, err)
	})
	return memberIDs
}

// probe publishes events for all partitions, and logs how long they take to have their effects.
func (l *kafkaLoop) probe(t *testing.T) {
	t.Helper()
	began := time.Now()
	request := publishRequest{ID: fmt.Sprint("probe", l.probes.count()), Topic: l.topic, Changes: l.probes.next(numberedKeys("probe/", 48)...)}
	await(t, "a node that takes the probes", func() error { return l.postPublishRequest(t.Context(), request) })
	await(t, "the probes' effects", func() error { return l.verifyEffects(t.Context(), "probe/", l.probes) })
	t.Logf("the probes took %s", time.Since(began).Round(100*time.Millisecond))
}

// startLoad publishes events for the keys with a prefix, until the load is stopped.
func (l *kafkaLoop) startLoad(t *testing.T, prefix string) *load {
	return startLoad(t, &load{name: prefix, prefix: prefix, send: func(ctx context.Context, id string, changes []change) error {
		return l.postPublishRequest(ctx, publishRequest{ID: id, Topic: l.topic, Changes: changes})
	}})
}

// underLoad calls disturb while events flow. It then requires that each event has had one effect, in its key's order.
func (l *kafkaLoop) underLoad(t *testing.T, disturb func()) {
	prefix := t.Name() + "/"
	events := l.startLoad(t, prefix)
	l.probe(t)
	disturb()
	events.stop()
	sent := events.awaitConfirmed(t)
	l.awaitNoOpenDeliveries(t)
	t.Logf("%d events, %d duplicates in the topic", sent.count(), l.awaitArrival(t, prefix, sent))
	l.awaitEffects(t, prefix, sent)
	require.Empty(t, l.deliveries(t, url.Values{"state": {"parked"}}))
}

// awaitOutletReason waits until `holon events ls` shows the outlet with a reason that matches.
func (c *cluster) awaitOutletReason(t *testing.T, pattern string) {
	t.Helper()
	began := time.Now()
	await(t, "the reason "+pattern, func() error {
		var report struct{ Outlets []struct{ Reason string } }
		require.NoError(t, c.get(t.Context(), c.nextNode().admin+"/events/backlog", &report))
		reason := fmt.Sprintf("%.200s", report.Outlets[0].Reason)
		if !regexp.MustCompile(pattern).MatchString(reason) {
			return fmt.Errorf("the reason is %q", reason)
		}
		t.Logf("after %s, the reason is: %s", time.Since(began).Round(100*time.Millisecond), reason)
		return nil
	})
}

func (l *kafkaLoop) countInLogs(text string) (n int) {
	for _, node := range l.nodes {
		n += node.process.CountInOutput(text)
	}
	return n
}

func (l *kafkaLoop) coordinator(t *testing.T) int {
	found := l.kafka.admin.FindGroupCoordinators(t.Context(), "loop")
	require.NoError(t, found.Error())
	return int(found["loop"].NodeID)
}

// electPreferredLeaders waits for all brokers, and makes the first replica of each partition its leader.
func (l *kafkaLoop) electPreferredLeaders(t *testing.T) {
	l.kafka.awaitHealthy(t)
	runJava(t, "", "org.apache.kafka.tools.LeaderElectionCommand", "--bootstrap-server", l.kafka.brokers[0].addr,
		"--election-type", "preferred", "--all-topic-partitions")
}

// killBroker kills a broker, and starts it again when events flow without it.
func (l *kafkaLoop) killBroker(t *testing.T, id int) {
	l.kafka.brokers[id].process.Kill()
	l.probe(t)
	l.kafka.startBroker(t, id)
	l.electPreferredLeaders(t)
}

func TestApacheKafkaFailover(t *testing.T) {
	testenv.Deep(t)
	testenv.SkipIfRace(t)
	k := startApacheKafka(t, 3, nil)
	l := startKafkaLoop(t, k)
	for _, step := range []struct {
		name    string
		disturb func(*testing.T)
	}{
		{"rolling restart", l.restartBrokersInTurn},
		{"killed leader", func(t *testing.T) { l.killBroker(t, (l.coordinator(t)+1)%3) }},
		{"killed coordinator", func(t *testing.T) { l.killBroker(t, l.coordinator(t)) }},
		{"killed replica", l.killAndJoinReplica},
		{"too few in-sync replicas", l.requireAllReplicasAndStopOne},
		{"two killed brokers", l.killTwoBrokers},
	} {
		t.Run(step.name, func(t *testing.T) { l.underLoad(t, func() { step.disturb(t) }) })
	}
}

func (l *kafkaLoop) restartBrokersInTurn(t *testing.T) {
	members := l.awaitGroup(t, 3, kafkaPartitions)
	for id := range l.kafka.brokers {
		l.kafka.stopBroker(id)
		l.probe(t)
		l.kafka.startBroker(t, id)
		l.kafka.awaitHealthy(t)
	}
	l.electPreferredLeaders(t)
	l.probe(t)
	require.Zero(t, l.countInLogs("the inlet cannot receive"))
	require.ElementsMatch(t, members, l.awaitGroup(t, 3, kafkaPartitions), "a member has left the group")
}

func (l *kafkaLoop) killAndJoinReplica(t *testing.T) {
	l.nodes[0].process.Kill()
	l.probe(t)
	l.startNode(l.kafka.owner, l.nodes[0]) // the node outlives the subtest
	l.probe(t)
	l.awaitGroup(t, 3, kafkaPartitions)
	l.probe(t)
}

// requireAllReplicasAndStopOne makes the brokers respond with NOT_ENOUGH_REPLICAS. Stopping two brokers would not, because the controllers
// would have no majority to shrink the set of in-sync replicas.
func (l *kafkaLoop) requireAllReplicasAndStopOne(t *testing.T) {
	l.kafka.setTopicSetting(t, "loop", "min.insync.replicas", "3")
	l.kafka.stopBroker(0)
	l.awaitOutletReason(t, `topic "loop" has too few in-sync replicas.*min\.insync\.replicas`)
	l.kafka.startBroker(t, 0)
	l.electPreferredLeaders(t)
	l.kafka.setTopicSetting(t, "loop", "min.insync.replicas", "2")
	l.probe(t)
}

// killTwoBrokers leaves a broker that leads all partitions, and that waits in vain for its followers.
func (l *kafkaLoop) killTwoBrokers(t *testing.T) {
	var assignments kadm.AlterPartitionAssignmentsReq
	for partition := range int32(kafkaPartitions) {
		assignments.Assign("loop", partition, []int32{2, 0, 1})
	}
	results, err := l.kafka.admin.AlterPartitionAssignments(t.Context(), assignments)
	require.NoError(t, err)
	require.NoError(t, results.Error())
	l.electPreferredLeaders(t)
	l.probe(t)
	l.kafka.brokers[0].process.Kill()
	l.kafka.brokers[1].process.Kill()
	l.awaitOutletReason(t, `broker [01] cannot be reached, and the topic "loop" waits for its replicas`)
	l.kafka.startBroker(t, 0)
	l.kafka.startBroker(t, 1)
	l.probe(t)
	l.kafka.awaitHealthy(t)
}
