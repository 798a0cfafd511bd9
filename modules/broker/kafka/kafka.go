package kafka

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"holon/configs"
	"holon/configs/runtime/redact"
	"holon/modules/broker"
	"holon/modules/broker/internal/pattern"
)

// Kind returns the description of the broker "kafka", for cmd.Program.Brokers. It supports both sending and receiving.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "kafka",
		Target: func() broker.Target {
			return &targetSettings{Mode: broker.Binary, Compression: "none", MaxBytes: configs.MiB, MaxRequestBytes: 100 * configs.MiB}
		},
		Source: func() broker.Source {
			return &sourceSettings{Start: startEarliest, SessionTimeout: 10 * time.Second}
		},
	}
}

// These are the values of the "start" setting, which selects where a new consumer group begins to read.
const (
	startEarliest = "earliest"
	startLatest   = "latest"
)

var compressionCodecs = map[string]kgo.CompressionCodec{
	"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
	"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
}

// targetSettings holds the settings for sending events to Kafka.
type targetSettings struct {
	Brokers         []string      `yaml:"brokers" help:"addresses of one or more Kafka brokers, as host:port"`
	Topic           string        `yaml:"topic" help:"Kafka topic to write to; {topic} is replaced by the event's topic, as in shop.{topic}"`
	Mode            broker.Mode   `yaml:"mode" help:"where the CloudEvents attributes go; binary puts them into headers, and structured into the body"`
	Compression     string        `yaml:"compression" help:"compression of the records; none, gzip, snappy, lz4 or zstd"`
	MaxBytes        configs.Bytes `yaml:"max_bytes" help:"maximum size of a batch of records before compression; a larger event is parked"`
	MaxRequestBytes configs.Bytes `yaml:"max_request_bytes" help:"maximum size of a request, which has a batch for each partition; Azure Event Hubs needs 1000KiB"`
	UseTLS          bool          `yaml:"use_tls" help:"connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback"`
	TLS             broker.TLS    `yaml:"tls"`
	SASL            saslSettings  `yaml:"sasl"`
	Insecure        bool          `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Create          bool          `yaml:"create" help:"create the topic if it does not exist"`
	Partitions      int           `yaml:"partitions" help:"number of partitions if the topic is created; 0 means the broker's default"`
	Replicas        int           `yaml:"replication_factor" like:"replicas" help:"number of copies of each partition if the topic is created; 0 means the broker's default"`
}

func (t *targetSettings) cluster() clusterSettings {
	return clusterSettings{
		brokers: t.Brokers, useTLS: t.UseTLS, tls: t.TLS, sasl: t.SASL, insecure: t.Insecure,
		createTopics: t.Create, partitions: t.Partitions, replicas: t.Replicas,
	}
}

func (t *targetSettings) String() string { return fmt.Sprintf("topic %s at %s", t.Topic, t.cluster()) }

func (t *targetSettings) Validate() error {
	return errors.Join(
		t.cluster().validate(),
		validateTopic(t.Topic, pattern.Topic),
		configs.OneOf("mode", string(t.Mode), string(broker.Binary), string(broker.Structured)),
		configs.OneOf("compression", t.Compression, slices.Sorted(maps.Keys(compressionCodecs))...),
		configs.Between("max_bytes", t.MaxBytes, configs.KiB, 64*configs.MiB),
		configs.Between("max_request_bytes", t.MaxRequestBytes, 64*configs.KiB, 1024*configs.MiB),
	)
}

// sourceSettings holds the settings for receiving messages from Kafka.
type sourceSettings struct {
	Brokers        []string      `yaml:"brokers" help:"addresses of one or more Kafka brokers, as host:port"`
	Topic          string        `yaml:"topic" help:"Kafka topic to read"`
	Group          string        `yaml:"group" help:"consumer group; give each inlet and each installation its own"`
	Start          string        `yaml:"start" help:"where to start reading a partition that is new to the inlet and its group; earliest or latest"`
	SessionTimeout time.Duration `yaml:"session_timeout" help:"how long the broker waits for a dead node before it reassigns the node's partitions"`
	UseTLS         bool          `yaml:"use_tls" help:"connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback"`
	TLS            broker.TLS    `yaml:"tls"`
	SASL           saslSettings  `yaml:"sasl"`
	Insecure       bool          `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Create         bool          `yaml:"create" help:"create the topic if it does not exist"`
	Partitions     int           `yaml:"partitions" help:"number of partitions if the topic is created; 0 means the broker's default"`
	Replicas       int           `yaml:"replication_factor" like:"replicas" help:"number of copies of each partition if the topic is created; 0 means the broker's default"`
}

func (s *sourceSettings) cluster() clusterSettings {
	return clusterSettings{
		brokers: s.Brokers, useTLS: s.UseTLS, tls: s.TLS, sasl: s.SASL, insecure: s.Insecure,
		createTopics: s.Create, partitions: s.Partitions, replicas: s.Replicas,
	}
}

func (s *sourceSettings) String() string {
	return fmt.Sprintf("topic %s, group %s, at %s", s.Topic, s.Group, s.cluster())
}

func (s *sourceSettings) Validate() error {
	var groupErr error
	if s.Group == "" {
		groupErr = configs.Invalid("group", "must be set: name a consumer group that only this inlet uses")
	}
	return errors.Join(
		s.cluster().validate(),
		validateTopic(s.Topic),
		groupErr,
		configs.OneOf("start", s.Start, startEarliest, startLatest),
		configs.Between("session_timeout", s.SessionTimeout, 500*time.Millisecond, 30*time.Minute),
	)
}

func (c clusterSettings) validate() error {
	errs := []error{
		c.sasl.validate(c.insecure),
		configs.Between("partitions", c.partitions, 0, math.MaxInt32),
		configs.Between("replication_factor", c.replicas, 0, math.MaxInt16),
	}
	if len(c.brokers) == 0 {
		errs = append(errs, configs.Invalid("brokers", "must name at least one broker, such as [kafka-1:9092]"))
	}
	for _, addr := range c.brokers {
		if configs.Address("brokers", addr) != nil || strings.HasPrefix(addr, ":") {
			errs = append(errs, configs.Invalid("brokers", "must have only host:port, such as kafka-1:9092, not %q", redact.Secrets(addr)))
		}
	}
	return errors.Join(errs...)
}

var topicNamePattern = regexp.MustCompile(`^[A-Za-z0-9._-]{1,249}$`)

func validateTopic(value string, placeholders ...string) error {
	if err := pattern.ValidatePlaceholders("topic", value, placeholders...); err != nil {
		return err
	}
	switch name := pattern.FillPlaceholders(value, "x", ""); {
	case name == "":
		return configs.Invalid("topic", "must be set: name a Kafka topic")
	case !topicNamePattern.MatchString(name) || name == "." || name == "..":
		return configs.Invalid("topic", "must be at most 249 letters, digits, dots, dashes and underscores, not %q", value)
	}
	return nil
}
