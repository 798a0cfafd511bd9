package rabbitmq

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/pattern"
)

// Kind returns the description of the broker "rabbitmq", for cmd.Program.Brokers. It supports both sending and receiving.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "rabbitmq",
		Target: func() broker.Target {
			return &targetSettings{ExchangeType: "topic", RoutingKey: pattern.Topic, Mode: broker.Binary}
		},
		Source: func() broker.Source { return &sourceSettings{Prefetch: 512} },
	}
}

// maxNameBytes is AMQP's limit for a routing key and for the name of an exchange or a queue, in bytes.
const maxNameBytes = 255

// targetSettings holds the settings for sending events to RabbitMQ.
type targetSettings struct {
	URL          string      `yaml:"url" help:"URL of the broker, as amqps://HOST[:PORT][/VHOST]; amqp:// connects without TLS"`
	User         string      `yaml:"user" like:"username" help:"user to log in as; empty means that the client certificate names the user"`
	Password     string      `yaml:"password" secret:"optional" help:"password of the user"`
	PasswordFile string      `yaml:"password_file" help:"file with the password; it is read for each new connection"`
	TLS          broker.TLS  `yaml:"tls"`
	Insecure     bool        `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Exchange     string      `yaml:"exchange" help:"exchange to publish to; empty means the default exchange, which sends to the queue that routing_key names"`
	RoutingKey   string      `yaml:"routing_key" help:"routing key of the messages; {topic} and {key} are replaced by the event's topic and key"`
	Mode         broker.Mode `yaml:"mode" help:"where the CloudEvents attributes go; binary puts them into headers, and structured into the body"`
	Create       bool        `yaml:"create" help:"create the exchange if it is missing; for the default exchange, create the queue"`
	ExchangeType string      `yaml:"exchange_type" help:"type of the exchange if it is created, such as topic, fanout or x-consistent-hash"`
}

func (t *targetSettings) server() serverSettings {
	return serverSettings{t.URL, t.User, t.Password, t.PasswordFile, t.TLS, t.Insecure}
}

func (t *targetSettings) Validate() error {
	errs := []error{
		t.server().validate(), validateName("exchange", t.Exchange), pattern.ValidatePlaceholders("routing_key", t.RoutingKey, pattern.Topic, pattern.Key),
		configs.OneOf("mode", string(t.Mode), string(broker.Binary), string(broker.Structured)),
	}
	fixed := pattern.FillPlaceholders(t.RoutingKey, "", "")
	if t.Exchange == "" && (fixed != t.RoutingKey || fixed == "") {
		errs = append(errs, configs.Invalid("exchange", "is missing: name an exchange, or set routing_key to the name of a queue"))
	}
	if t.ExchangeType == "" {
		errs = append(errs, configs.Invalid("exchange_type", "is empty: name a type, such as topic"))
	}
	return errors.Join(append(errs, validateName("routing_key", fixed), validateName("exchange_type", t.ExchangeType))...)
}

func (t *targetSettings) String() string { return t.destination() + " at " + t.server().String() }

// destination describes the exchange or queue to which events are published.
func (t *targetSettings) destination() string {
	if t.Exchange == "" {
		return "queue " + t.RoutingKey
	}
	return "exchange " + t.Exchange
}

// sourceSettings holds the settings for receiving messages from RabbitMQ.
type sourceSettings struct {
	URL          string     `yaml:"url" help:"URL of the broker, as amqps://HOST[:PORT][/VHOST]; amqp:// connects without TLS"`
	User         string     `yaml:"user" like:"username" help:"user to log in as; empty means that the client certificate names the user"`
	Password     string     `yaml:"password" secret:"optional" help:"password of the user"`
	PasswordFile string     `yaml:"password_file" help:"file with the password; it is read for each new connection"`
	TLS          broker.TLS `yaml:"tls"`
	Insecure     bool       `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Queue        string     `yaml:"queue" help:"queue to read; it must have no other consumer"`
	Prefetch     int        `yaml:"prefetch" help:"how many messages RabbitMQ sends before it waits for an acknowledgement"`
	Create       bool       `yaml:"create" help:"create the queue if it is missing, as a quorum queue with a single active consumer, and add the bindings"`
	Bindings     []string   `yaml:"bindings" help:"bindings to add to the queue if create is set; each as EXCHANGE=ROUTING_KEY"`
}

func (s *sourceSettings) server() serverSettings {
	return serverSettings{s.URL, s.User, s.Password, s.PasswordFile, s.TLS, s.Insecure}
}

func (s *sourceSettings) Validate() error {
	errs := []error{s.server().validate(), validateName("queue", s.Queue), configs.Between("prefetch", s.Prefetch, 1, math.MaxUint16)}
	if s.Queue == "" {
		errs = append(errs, configs.Invalid("queue", "is missing: name the queue to read"))
	}
	if len(s.Bindings) > 0 && !s.Create {
		errs = append(errs, configs.Invalid("bindings", "are added only with create: set create to true, or remove them"))
	}
	for _, binding := range s.Bindings {
		exchange, key, found := strings.Cut(binding, "=")
		if !found || exchange == "" {
			errs = append(errs, configs.Invalid("bindings", "has %q: write EXCHANGE=ROUTING_KEY, such as payments=payment.#", binding))
		}
		errs = append(errs, validateName("bindings", exchange), validateName("bindings", key))
	}
	return errors.Join(errs...)
}

func (s *sourceSettings) String() string { return fmt.Sprintf("queue %s at %s", s.Queue, s.server()) }

func validateName(key, name string) error {
	if len(name) > maxNameBytes {
		return configs.Invalid(key, "has %d bytes, and AMQP allows %d: shorten it", len(name), maxNameBytes)
	}
	return nil
}
