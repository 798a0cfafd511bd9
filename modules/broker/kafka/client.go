package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"holon/transport/runtime/wake"
)

const (
	// newTopicTimeout limits the wait until a broker knows a topic that has just been created.
	newTopicTimeout = 5 * time.Second
	// newTopicPollInterval is the time between two queries for such a topic.
	newTopicPollInterval = 50 * time.Millisecond
)

// client wraps a franz-go client, and can diagnose why it makes no progress. franz-go itself retries without reporting the cause.
type client struct {
	*kgo.Client
	cluster clusterSettings
	// lifetime is cancelled when the client is closed. Its cause is the reason for closing.
	lifetime  context.Context
	cancel    context.CancelCauseFunc
	closeOnce sync.Once
	// topics maps the name of each topic that is known to exist to its knownTopic.
	topics          sync.Map
	partitionCounts *partitionCounts
	watching        sync.WaitGroup
	// lastConnectErr holds the error of the last failed connection attempt. A successful attempt clears it.
	lastConnectErr atomic.Pointer[error]
}

// knownTopic is a topic as the client first found it.
type knownTopic struct {
	topicIdentity
	partitions int32
}

// topicError is a failure of one topic. The client can still use other topics.
type topicError struct{ error }

// partialOutageError is a failure of some partitions. The client can still use the topic's other partitions.
type partialOutageError struct{ error }

func newClient(settings clusterSettings, counts *partitionCounts, options ...kgo.Opt) (*client, error) {
	lifetime, cancel := context.WithCancelCause(context.Background())
	c := &client{cluster: settings, lifetime: lifetime, cancel: cancel, partitionCounts: counts}
	var err error
	if c.Client, err = kgo.NewClient(slices.Concat(options, []kgo.Opt{kgo.WithContext(lifetime), kgo.WithHooks(c)})...); err != nil {
		cancel(err)
		return nil, err
	}
	c.watching.Go(c.watchPartitionCounts)
	return c, nil
}

// OnBrokerConnect records the result of a connection attempt, so that a later timeout can report the real cause. franz-go calls it as
// a kgo.HookBrokerConnect.
func (c *client) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		c.lastConnectErr.Store(nil)
	} else if !errors.Is(err, context.Canceled) {
		c.lastConnectErr.Store(&err)
	}
}

// abort closes the client because of reason, and returns the error to report.
//
// If ctx has ended, the last connection error is reported in place of reason, or else the context's error. If the client was already
// closed, abort returns the earlier reason, so that concurrent calls all report the original cause.
func (c *client) abort(ctx context.Context, reason error) error {
	if ctx.Err() != nil {
		reason = unconfirmedEventError(ctx.Err())
		if err := c.lastConnectErr.Load(); err != nil {
			reason = unconfirmedEventError(c.cluster.addOperatorHint(*err))
		}
	}
	c.close(reason)
	return context.Cause(c.lifetime)
}

func unconfirmedEventError(err error) error {
	return fmt.Errorf("the broker has not confirmed the event: %w", err)
}

// close closes the connections without waiting for the broker. All unconfirmed records fail.
func (c *client) close(reason error) {
	c.cancel(reason)
	c.closeOnce.Do(c.CloseAllowingRebalance)
	c.watching.Wait()
}

// ensureTopic returns a topic if it exists, and creates a missing topic if the settings allow that. Once it has found a topic, it does
// not query the broker for it again.
func (c *client) ensureTopic(ctx context.Context, name string) (knownTopic, error) {
	if known, ok := c.topics.Load(name); ok {
		return known.(knownTopic), nil
	}
	topic, err := c.describeTopic(ctx, name)
	if err == nil && topic.ErrorCode == kerr.UnknownTopicOrPartition.Code && c.cluster.createTopics {
		topic, err = c.createTopic(ctx, name)
	}
	if err != nil {
		return knownTopic{}, err
	}
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return knownTopic{}, topicError{c.addOperatorHint(name, err)}
	}
	known := knownTopic{topicIdentity{name, topic.TopicID}, int32(len(topic.Partitions))} //nolint:gosec // Kafka counts in int32
	c.topics.Store(name, known)
	c.partitionCounts.record(known.topicIdentity, known.partitions)
	return known, nil
}

// describeTopic fetches the metadata of a topic, without creating the topic.
func (c *client) describeTopic(ctx context.Context, name string) (kmsg.MetadataResponseTopic, error) {
	// Ping tries each broker once, so it fails quickly and returns the real cause.
	if err := c.Ping(ctx); err != nil {
		return kmsg.MetadataResponseTopic{}, c.cluster.addOperatorHint(err)
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &name}}, false
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, c.cluster.addOperatorHint(err)
	}
	if len(response.Topics) != 1 {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("the broker returned %d topics in the metadata for %q", len(response.Topics), name)
	}
	return response.Topics[0], nil
}

// createTopic creates a topic and returns its metadata. It also succeeds if another client has just created the topic.
func (c *client) createTopic(ctx context.Context, name string) (kmsg.MetadataResponseTopic, error) {
	const brokersDefault = -1
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic:             name,
		NumPartitions:     int32(cmp.Or(c.cluster.partitions, brokersDefault)), //nolint:gosec // validate bounds it
		ReplicationFactor: int16(cmp.Or(c.cluster.replicas, brokersDefault)),   //nolint:gosec // validate bounds it
	}}
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, c.cluster.addOperatorHint(err)
	}
	for _, topic := range response.Topics {
		if err := kerr.TypedErrorForCode(topic.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			detail := *cmp.Or(topic.ErrorMessage, &err.Description)
			if errors.Is(err, kerr.TopicAuthorizationFailed) {
				detail = "with create: true, the user needs the ACL Create"
			}
			return kmsg.MetadataResponseTopic{}, topicError{fmt.Errorf("the broker did not create the topic %q: %s: %s", name, err.Message, detail)}
		}
	}
	return c.awaitNewTopic(ctx, name)
}

// awaitNewTopic returns the metadata of a topic that has just been created. The brokers learn of the topic only after the controller has
// confirmed it.
func (c *client) awaitNewTopic(ctx context.Context, name string) (kmsg.MetadataResponseTopic, error) {
	waitCtx, cancel := context.WithTimeout(ctx, newTopicTimeout)
	defer cancel()
	for {
		topic, err := c.describeTopic(ctx, name)
		isPending := err == nil && kerr.IsRetriable(kerr.ErrorForCode(topic.ErrorCode))
		if !isPending || wake.Sleep(waitCtx, newTopicPollInterval) != nil {
			return topic, err
		}
	}
}

// diagnoseTopic returns the reason why the client can no longer use a topic that ensureTopic has found. If it finds no problem, it
// returns the topic's partitions.
func (c *client) diagnoseTopic(ctx context.Context, name string) ([]kmsg.MetadataResponseTopicPartition, error) {
	topic, err := c.describeTopic(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return nil, c.addOperatorHint(name, err)
	}
	if known, _ := c.topics.Load(name); known.(knownTopic).id != topic.TopicID {
		return nil, c.addOperatorHint(name, kerr.UnknownTopicID)
	}
	return topic.Partitions, c.checkLeaders(ctx, name, topic.Partitions)
}

// checkLeaders returns nil if each partition has a leader that responds. If only some partitions lack such a leader, the error is a
// partialOutageError.
func (c *client) checkLeaders(ctx context.Context, topic string, partitions []kmsg.MetadataResponseTopicPartition) (failure error) {
	checked, someReachable := map[int32]bool{}, false
	for _, partition := range partitions {
		switch leader := partition.Leader; {
		case leader < 0:
			failure = fmt.Errorf("partition %d of the topic %q has no leader: check the cluster's brokers", partition.Partition, topic)
		case !checked[leader]:
			checked[leader] = true
			if err := c.pingBroker(ctx, leader); err != nil {
				failure = fmt.Errorf("broker %d cannot be reached: check that it runs, and its advertised.listeners: %w", leader, err)
			} else {
				someReachable = true
			}
		}
		if someReachable && failure != nil && ctx.Err() == nil {
			return partialOutageError{failure}
		}
	}
	return failure
}

// checkInSyncReplicas returns nil if each in-sync replica responds. A leader confirms no record while it waits for such a replica.
func (c *client) checkInSyncReplicas(ctx context.Context, topic string, partitions []kmsg.MetadataResponseTopicPartition) error {
	var replicas []int32
	for _, partition := range partitions {
		replicas = append(replicas, partition.ISR...)
	}
	slices.Sort(replicas)
	for _, replica := range slices.Compact(replicas) {
		if err := c.pingBroker(ctx, replica); err != nil {
			return fmt.Errorf("broker %d cannot be reached, and the topic %q waits for its replicas there: check that it runs: %w", replica, topic, err)
		}
	}
	return nil
}

func (c *client) pingBroker(ctx context.Context, id int32) error {
	_, err := c.Broker(int(id)).Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	return c.cluster.addOperatorHint(err)
}

// addOperatorHint adds advice for the operator to an error about a topic. It passes other errors to clusterSettings.addOperatorHint.
func (c *client) addOperatorHint(topic string, err error) error {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && !c.cluster.createTopics:
		return fmt.Errorf("the broker has no topic %q: create it, or set create: true", topic)
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return fmt.Errorf("the topic %q has just been deleted or created: %w", topic, err)
	case errors.Is(err, kerr.NotEnoughReplicas):
		return fmt.Errorf("the topic %q has too few in-sync replicas: check the cluster's brokers, and min.insync.replicas: %w", topic, err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("not authorized for the topic %q: an outlet's user needs the ACL Write, and an inlet's Read: %w", topic, err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("not authorized to write: the user needs the ACL Write on the topic, and before Kafka 2.8 IdempotentWrite on the cluster: %w", err)
	}
	return c.cluster.addOperatorHint(err)
}
