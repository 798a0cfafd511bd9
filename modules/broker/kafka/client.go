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
)

// client is a franz-go client that can say why it makes no progress. franz-go itself retries in silence.
type client struct {
	*kgo.Client
	cluster cluster
	// life ends when the client is closed, and has the reason as its cause.
	life   context.Context
	cancel context.CancelCauseFunc
	closed sync.Once
	// known maps the topics that were found to their ids.
	known sync.Map
	// unreachable is the error of the last connection that failed, until one succeeds.
	unreachable atomic.Pointer[error]
}

// topicError is a failure that leaves the other topics of a client usable.
type topicError struct{ error }

// partialOutage is a failure that leaves other partitions of the topic usable.
type partialOutage struct{ error }

func newClient(settings cluster, options ...kgo.Opt) (*client, error) {
	life, cancel := context.WithCancelCause(context.Background())
	c := &client{cluster: settings, life: life, cancel: cancel}
	var err error
	if c.Client, err = kgo.NewClient(slices.Concat(options, []kgo.Opt{kgo.WithContext(life), kgo.WithHooks(c)})...); err != nil {
		cancel(err)
		return nil, err
	}
	return c, nil
}

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *client) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil {
		c.unreachable.Store(nil)
	} else if !errors.Is(err, context.Canceled) {
		c.unreachable.Store(&err)
	}
}

// giveUp closes the client, and returns the first reason that it was closed for. So concurrent calls all report the real cause.
func (c *client) giveUp(ctx context.Context, reason error) error {
	if ctx.Err() != nil {
		reason = unconfirmed(ctx.Err())
		if err := c.unreachable.Load(); err != nil {
			reason = unconfirmed(c.cluster.explain(*err))
		}
	}
	c.close(reason)
	return context.Cause(c.life)
}

func unconfirmed(err error) error {
	return fmt.Errorf("the broker has not confirmed the event: %w", err)
}

// close ends the connections without waiting for the broker, and fails the records that are not confirmed.
func (c *client) close(reason error) {
	c.cancel(reason)
	c.closed.Do(c.CloseAllowingRebalance)
}

// find returns nil if the topic exists, and creates it if the settings allow that. It asks the broker until it has found the topic once.
func (c *client) find(ctx context.Context, name string) error {
	if _, ok := c.known.Load(name); ok {
		return nil
	}
	topic, err := c.describe(ctx, name)
	if err == nil && topic.ErrorCode == kerr.UnknownTopicOrPartition.Code && c.cluster.create {
		topic, err = c.create(ctx, name)
	}
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return topicError{c.explain(name, err)}
	}
	c.known.Store(name, topic.TopicID)
	return nil
}

func (c *client) describe(ctx context.Context, name string) (kmsg.MetadataResponseTopic, error) {
	// Ping tries each broker once, and so fails at once and with the cause.
	if err := c.Ping(ctx); err != nil {
		return kmsg.MetadataResponseTopic{}, c.cluster.explain(err)
	}
	request := kmsg.NewPtrMetadataRequest()
	request.Topics, request.AllowAutoTopicCreation = []kmsg.MetadataRequestTopic{{Topic: &name}}, false
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return kmsg.MetadataResponseTopic{}, c.cluster.explain(err)
	}
	if len(response.Topics) != 1 {
		return kmsg.MetadataResponseTopic{}, fmt.Errorf("the broker described %d topics when asked for %q", len(response.Topics), name)
	}
	return response.Topics[0], nil
}

// create returns the new topic's id, if the broker tells it.
func (c *client) create(ctx context.Context, name string) (kmsg.MetadataResponseTopic, error) {
	const brokersDefault = -1
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic:             name,
		NumPartitions:     int32(cmp.Or(c.cluster.partitions, brokersDefault)), //nolint:gosec // validate bounds it
		ReplicationFactor: int16(cmp.Or(c.cluster.replicas, brokersDefault)),   //nolint:gosec // validate bounds it
	}}
	var created kmsg.MetadataResponseTopic
	response, err := request.RequestWith(ctx, c)
	if err != nil {
		return created, c.cluster.explain(err)
	}
	for _, topic := range response.Topics {
		if err := kerr.TypedErrorForCode(topic.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			detail := cmp.Or(topic.ErrorMessage, &err.Description)
			return created, topicError{fmt.Errorf("the broker did not create the topic %q: %s: %s", name, err.Message, *detail)}
		}
		created.TopicID = topic.TopicID
	}
	return created, nil
}

// diagnose returns what keeps the client from using a topic that it has found, or nil if it sees nothing wrong.
func (c *client) diagnose(ctx context.Context, name string) error {
	topic, err := c.describe(ctx, name)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return c.explain(name, err)
	}
	if id, _ := c.known.Swap(name, topic.TopicID); id != topic.TopicID && id != [16]byte{} {
		return c.explain(name, kerr.UnknownTopicID)
	}
	return c.reachLeaders(ctx, name, topic.Partitions)
}

// reachLeaders returns nil if each partition has a leader that responds, and a partialOutage if only some have.
func (c *client) reachLeaders(ctx context.Context, topic string, partitions []kmsg.MetadataResponseTopicPartition) (failure error) {
	asked, usable := map[int32]bool{}, false
	for _, partition := range partitions {
		switch leader := partition.Leader; {
		case leader < 0:
			failure = fmt.Errorf("partition %d of the topic %q has no leader: check the cluster's brokers", partition.Partition, topic)
		case !asked[leader]:
			asked[leader] = true
			if _, err := c.Broker(int(leader)).Request(ctx, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}); err != nil {
				failure = fmt.Errorf("broker %d cannot be reached: check that it runs, and its advertised.listeners: %w", leader, c.cluster.explain(err))
			} else {
				usable = true
			}
		}
		if usable && failure != nil && ctx.Err() == nil {
			return partialOutage{failure}
		}
	}
	return failure
}

// explain is cluster.explain for an error that may be about a topic.
func (c *client) explain(topic string, err error) error {
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition) && !c.cluster.create:
		return fmt.Errorf("the broker has no topic %q: create it, or set create: true", topic)
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.UnknownTopicID):
		return fmt.Errorf("the topic %q has just been deleted or created: %w", topic, err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("not authorized for the topic %q: an outlet's user needs the ACL Write, and an inlet's Read: %w", topic, err)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return fmt.Errorf("not authorized to write: the user needs the ACL Write on the topic, and before Kafka 2.8 IdempotentWrite on the cluster: %w", err)
	}
	return c.cluster.explain(err)
}
