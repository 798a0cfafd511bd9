package broker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/cmd/internal/process/nodetest"
)

// apacheKafka is a cluster of Apache Kafka in KRaft mode. Each broker is a controller too.
type apacheKafka struct {
	// owner is the test whose end stops the brokers, even if a subtest has restarted them.
	owner   testing.TB
	brokers []*apacheBroker
	// certificates are those of the brokers' secure ports.
	certificates certificateFiles
	client       *kgo.Client
	admin        *kadm.Client
	topics       atomic.Int64
}

// apacheBroker is one broker, whose ID is its index in apacheKafka.brokers. It keeps its ports and its data across restarts.
type apacheBroker struct {
	// addr needs no login, and allows everything. secureAddr needs SCRAM over TLS, and allows only what an ACL grants.
	addr, secureAddr, controllerAddr string
	settingsFile                     string
	process                          *nodetest.Node
}

// startApacheKafka starts a cluster, and returns when it serves topics and consumer groups. settings replace or add to each broker's
// settings.
func startApacheKafka(t testing.TB, brokers int, settings javaProperties) *apacheKafka {
	t.Helper()
	k := startApacheBrokers(t, brokers, settings)
	k.awaitGroupCoordinators(t)
	return k
}

// startApacheBrokers is like startApacheKafka, but does not wait for the coordinators of consumer groups.
func startApacheBrokers(t testing.TB, brokers int, settings javaProperties) *apacheKafka {
	t.Helper()
	k := &apacheKafka{owner: t, certificates: newCertificates(t)}
	for range brokers {
		k.brokers = append(k.brokers, &apacheBroker{
			addr: nodetest.ReserveAddr(t), secureAddr: nodetest.ReserveAddr(t), controllerAddr: nodetest.ReserveAddr(t),
		})
	}
	for id, b := range k.brokers {
		all := k.brokerSettings(t, id)
		maps.Copy(all, settings)
		b.settingsFile = all.write(t)
		runJava(t, "", "kafka.tools.StorageTool", "format", "--cluster-id", "holon-tests-of-kafka-A", "--config", b.settingsFile)
		k.startBroker(t, id)
	}
	k.client = kafkaClient(t, k.brokers[0].addr, kgo.SeedBrokers(k.addrs()...))
	k.admin = kadm.NewClient(k.client)
	k.awaitHealthy(t)
	return k
}

func (k *apacheKafka) brokerSettings(t testing.TB, id int) javaProperties {
	var voters []string
	for id, b := range k.brokers {
		voters = append(voters, fmt.Sprint(id, "@", b.controllerAddr))
	}
	b, replicas, minInSync := k.brokers[id], fmt.Sprint(len(k.brokers)), fmt.Sprint(len(k.brokers)/2+1)
	return javaProperties{
		"process.roles":             "broker,controller",
		"node.id":                   fmt.Sprint(id),
		"log.dirs":                  t.TempDir(),
		"controller.quorum.voters":  strings.Join(voters, ","),
		"controller.listener.names": "CONTROLLER",

		"listeners":                      fmt.Sprintf("PLAINTEXT://%s,SASL_SSL://%s,CONTROLLER://%s", b.addr, b.secureAddr, b.controllerAddr),
		"listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:PLAINTEXT",
		"ssl.keystore.type":              "PEM",
		"ssl.keystore.location":          k.writeKeyStore(t),
		"sasl.enabled.mechanisms":        "SCRAM-SHA-256,SCRAM-SHA-512",
		"authorizer.class.name":          "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users":                    "User:ANONYMOUS",

		"listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
		"listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",

		"default.replication.factor":               replicas,
		"offsets.topic.replication.factor":         replicas,
		"transaction.state.log.replication.factor": replicas,
		"min.insync.replicas":                      minInSync,
		"transaction.state.log.min.isr":            minInSync,

		// These make the cluster smaller, and shorten the tests' waits.
		"offsets.topic.num.partitions":         "3",
		"transaction.state.log.num.partitions": "3",
		"log.cleaner.dedupe.buffer.size":       "4194304",
		"log.cleaner.backoff.ms":               "200",
		"log.initial.task.delay.ms":            "0",
		"log.retention.check.interval.ms":      "200",
		"group.initial.rebalance.delay.ms":     "0",
		"group.min.session.timeout.ms":         "1000",
	}
}

// writeKeyStore writes the server's key and certificate into one file, as Kafka reads them.
func (k *apacheKafka) writeKeyStore(t testing.TB) string {
	key, err := os.ReadFile(k.certificates.serverKey)
	require.NoError(t, err)
	certificate, err := os.ReadFile(k.certificates.serverCert)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "keystore.pem")
	require.NoError(t, os.WriteFile(file, slices.Concat(key, certificate), 0o600))
	return file
}

// addrs returns the addresses that need no login.
func (k *apacheKafka) addrs() (addrs []string) {
	for _, b := range k.brokers {
		addrs = append(addrs, b.addr)
	}
	return addrs
}

// startBroker starts a broker, and does not wait for it.
func (k *apacheKafka) startBroker(t testing.TB, id int) {
	t.Helper()
	b := k.brokers[id]
	b.process = nodetest.StartProcess(k.owner, javaCommand(t, "kafka.Kafka", b.settingsFile))
}

// stopBroker shuts a broker down as an operator does, so it first hands over its partitions.
func (k *apacheKafka) stopBroker(id int) {
	k.brokers[id].process.Signal(syscall.SIGTERM)
	k.brokers[id].process.Wait()
}

// awaitHealthy waits until all brokers serve, and all replicas of all partitions are in sync.
func (k *apacheKafka) awaitHealthy(t testing.TB) {
	t.Helper()
	await(t, "a healthy Kafka cluster", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		for id, b := range k.brokers {
			require.False(t, b.process.Exited(), "broker %d has exited", id)
			if err := checkBrokerView(ctx, k.client.SeedBrokers()[id], len(k.brokers)); err != nil {
				return fmt.Errorf("broker %d: %w", id, err)
			}
		}
		return nil
	})
}

// checkBrokerView returns an error unless a broker's metadata shows a healthy cluster. Each broker learns of a change in its own time.
func checkBrokerView(ctx context.Context, b *kgo.Broker, brokers int) error {
	metadata, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, b)
	if err != nil {
		return err
	}
	for _, topic := range metadata.Topics {
		for _, p := range topic.Partitions {
			if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
				return fmt.Errorf("partition %d of %s has the leader %d, and the replicas %v in sync", p.Partition, *topic.Topic, p.Leader, p.ISR)
			}
		}
	}
	return errorUnless(len(metadata.Brokers) == brokers, "%d brokers serve", len(metadata.Brokers))
}

// awaitGroupCoordinators waits until every consumer group has a coordinator. Kafka creates its offsets topic at the first request for a
// group, which can take longer than a receiver retries. A node would then call Receive again, but most tests call it only once.
func (k *apacheKafka) awaitGroupCoordinators(t testing.TB) {
	t.Helper()
	// Kafka hashes these names to the three partitions of the offsets topic.
	for _, group := range []string{"a", "b", "c"} {
		await(t, "the coordinator of the group "+group, func() error {
			_, err := k.admin.FetchOffsets(t.Context(), group)
			return err
		})
	}
	k.awaitPartitions(t, "__consumer_offsets", 3)
}

// createTopic creates a topic, and waits until each partition's leader serves it. Each setting has the form name=value.
func (k *apacheKafka) createTopic(t testing.TB, name string, partitions int32, settings ...string) kafkaTopic {
	t.Helper()
	values := map[string]*string{}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		values[name] = &value
	}
	topic := createKafkaTopic(t, k.addrs(), name, partitions, values)
	k.awaitPartitions(t, name, int(partitions))
	return topic
}

// awaitPartitions waits until all brokers know that a topic has n partitions, and the leaders serve them.
func (k *apacheKafka) awaitPartitions(t testing.TB, topic string, n int) {
	t.Helper()
	await(t, "the partitions of "+topic, func() error {
		request := kmsg.NewPtrMetadataRequest()
		request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
		for id, b := range k.client.SeedBrokers() {
			metadata, err := request.RequestWith(t.Context(), b)
			if err != nil {
				return err
			}
			if known := len(metadata.Topics[0].Partitions); known != n {
				return fmt.Errorf("broker %d knows %d partitions", id, known)
			}
		}
		ends, err := k.admin.ListEndOffsets(t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
}

// target creates a topic for an outlet. A real broker cannot refuse the events of one key, so the target lacks refuse.
func (k *apacheKafka) target(t testing.TB) outletTarget {
	t.Helper()
	return k.createTopic(t, fmt.Sprint("t", k.topics.Add(1)), kafkaPartitions).target()
}

// source creates a topic for an inlet.
func (k *apacheKafka) source(t testing.TB) inletSource {
	t.Helper()
	return k.createTopic(t, fmt.Sprint("t", k.topics.Add(1)), kafkaPartitions).source(apacheSessionTimeout)
}

// apacheSessionTimeout is the shortest session_timeout that Kafka allows by default.
const apacheSessionTimeout = 6 * time.Second

func (k *apacheKafka) setTopicSetting(t testing.TB, topic, name, value string) {
	t.Helper()
	results, err := k.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, topic)
	require.NoError(t, err)
	require.NoError(t, results[0].Err, results[0].ErrMessage)
}
