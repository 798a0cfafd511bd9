package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"github.com/ThreeDotsLabs/watermill"
	"github.com/ThreeDotsLabs/watermill/message"

	"holon/configs"
	"holon/modules/broker/internal/cleartext"
	"holon/modules/broker/internal/pattern"
)

// Watermill adds support for any broker that has a package in the Watermill messaging library. The package
// cmd/systemtest/interop/broker/nats/jetstream is an example. In a program that lists the kind, the command "config reference" prints the
// settings. The functions Publisher and Subscriber get the settings in a [WatermillConfig], and must apply them. For example, a function
// that ignores WatermillConfig.TLS connects without TLS.
//
// Publisher and Subscriber are called when a client is first needed, and again after a failure, so a node starts while the broker is down.
// They may connect to the broker, but must then apply a timeout, because holon does not call a function again while it hangs. Their context
// ends when the client is no longer used, or when they have returned an error.
//
// holon hides the password in the package's errors, but not in the lines that the package logs itself.
//
// docs/reference/watermill.md describes the messages, and lists what to check in a package.
type Watermill struct {
	// Name identifies the kind of broker in the configuration, such as "nats". It is the key under which the broker's settings appear.
	Name string
	// Publisher creates the client that sends events to the broker. Leave it nil if sending is not supported.
	//
	// The client's Publish method is called concurrently, with one message per call. Publish must return nil only when the broker has
	// stored the message. If the message itself is at fault, Publish should return an error made by events.Refused or
	// events.Permanent.
	Publisher func(context.Context, WatermillConfig) (message.Publisher, error)
	// Subscriber creates the client that receives messages from the broker. Leave it nil if receiving is not supported. The client
	// must redeliver messages that were not acknowledged, and must close its channel when it can no longer receive.
	Subscriber func(context.Context, WatermillConfig) (message.Subscriber, error)
}

// WatermillConfig holds the configured settings with which a [Watermill] creates its Publisher or Subscriber.
type WatermillConfig struct {
	// URL is the broker's address, without credentials.
	URL string
	// User and Password are the credentials. If the settings name a password file, Password holds its content.
	User, Password string
	// TLS is nil for a connection without TLS. If it is not nil, the client must use it.
	TLS *tls.Config
	// Topic is the name of the topic at the broker, as configured. For sending, it may contain the placeholder {topic}, which stands
	// for the event's own topic.
	Topic string
	// Group is the name of the consumer group or durable subscription through which messages are received.
	Group string
	// Create allows the client to create topics and subscriptions.
	Create bool
	Log    watermill.LoggerAdapter
}

// Kind returns the description of this kind of broker, which a program lists in cmd.Program.Brokers.
func (w Watermill) Kind() Kind {
	k := Kind{Name: w.Name}
	if w.Publisher != nil {
		k.Target = func() Target { return &watermillTargetSettings{Mode: Structured, newPublisher: w.Publisher} }
	}
	if w.Subscriber != nil {
		k.Source = func() Source { return &watermillSourceSettings{newSubscriber: w.Subscriber} }
	}
	return k
}

// watermillTargetSettings holds the settings for sending events through a watermill Publisher.
type watermillTargetSettings struct {
	URL          string `yaml:"url" help:"address of the broker, without credentials"`
	User         string `yaml:"user" like:"username" help:"user to log in as"`
	Password     string `yaml:"password" secret:"optional" help:"password or token"`
	PasswordFile string `yaml:"password_file" help:"file with the password; it is read for each new client"`
	UseTLS       bool   `yaml:"use_tls" help:"connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback"`
	TLS          TLS    `yaml:"tls"`
	Insecure     bool   `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Topic        string `yaml:"topic" help:"the broker's topic to publish to; {topic} is replaced by the event's topic"`
	Create       bool   `yaml:"create" help:"let the client create what is missing at the broker, if the program supports that"`
	Mode         Mode   `yaml:"mode" help:"where the CloudEvents attributes go; structured puts them into the payload, and binary into the metadata"`

	newPublisher func(context.Context, WatermillConfig) (message.Publisher, error)
}

func (t *watermillTargetSettings) commonSettings() watermillSettings {
	return watermillSettings{t.URL, t.User, t.Password, t.PasswordFile, t.UseTLS, t.TLS, t.Insecure, t.Topic, "", t.Create}
}

func (t *watermillTargetSettings) Validate() error {
	return errors.Join(t.commonSettings().validate(pattern.Topic), configs.OneOf("mode", string(t.Mode), string(Binary), string(Structured)))
}

func (t *watermillTargetSettings) String() string { return t.commonSettings().String() }

// watermillSourceSettings holds the settings for receiving messages through a watermill Subscriber.
type watermillSourceSettings struct {
	URL          string `yaml:"url" help:"address of the broker, without credentials"`
	User         string `yaml:"user" like:"username" help:"user to log in as"`
	Password     string `yaml:"password" secret:"optional" help:"password or token"`
	PasswordFile string `yaml:"password_file" help:"file with the password; it is read for each new client"`
	UseTLS       bool   `yaml:"use_tls" help:"connect with TLS; implied by any setting under tls, and by credentials for a host that is not loopback"`
	TLS          TLS    `yaml:"tls"`
	Insecure     bool   `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	Topic        string `yaml:"topic" help:"the broker's topic to subscribe to"`
	Create       bool   `yaml:"create" help:"let the client create what is missing at the broker, if the program supports that"`
	Group        string `yaml:"group" help:"consumer group or durable subscription, if the broker has those"`

	newSubscriber func(context.Context, WatermillConfig) (message.Subscriber, error)
}

func (s *watermillSourceSettings) commonSettings() watermillSettings {
	return watermillSettings{s.URL, s.User, s.Password, s.PasswordFile, s.UseTLS, s.TLS, s.Insecure, s.Topic, s.Group, s.Create}
}

func (s *watermillSourceSettings) Validate() error { return s.commonSettings().validate() }

func (s *watermillSourceSettings) String() string { return s.commonSettings().String() }

// watermillSettings holds the settings that are the same for sending and for receiving.
type watermillSettings struct {
	url, user, password, passwordFile string
	useTLS                            bool
	tls                               TLS
	insecure                          bool
	topic, group                      string
	create                            bool
}

func (s watermillSettings) usesTLS() bool {
	policy := cleartext.TLSPolicy{TLSRequested: s.useTLS || s.tls != TLS{}, HasCredentials: s.user+s.password+s.passwordFile != "", Insecure: s.insecure}
	return policy.UseTLS(strings.Split(s.url, ",")...)
}

func (s watermillSettings) validate(placeholders ...string) error {
	errs := []error{pattern.ValidatePlaceholders("topic", s.topic, placeholders...)}
	if strings.Contains(s.url, "@") {
		errs = append(errs, configs.Invalid("url", "must have no user or password: move them to the settings user and password_file"))
	}
	if s.topic == "" {
		errs = append(errs, configs.Invalid("topic", "is missing: name the broker's topic"))
	}
	return errors.Join(errs...)
}

func (s watermillSettings) String() string {
	if s.url == "" || strings.Contains(s.url, "@") {
		return "topic " + s.topic
	}
	address, _, _ := strings.Cut(s.url, "?")
	return fmt.Sprintf("topic %s at %s", s.topic, address)
}

// loadConfig reads the password and the certificates, and returns the configuration for Watermill.Publisher or Watermill.Subscriber.
func (s watermillSettings) loadConfig(env Env) (c WatermillConfig, err error) {
	c = WatermillConfig{URL: s.url, User: s.user, Topic: s.topic, Group: s.group, Create: s.create, Log: watermill.NewSlogLogger(env.Log)}
	if c.Password, err = Secret("password", s.password, s.passwordFile); err != nil || !s.usesTLS() {
		return c, err
	}
	c.TLS, err = s.tls.Config(env)
	return c, err
}

// maskPassword replaces the password in an error's text with "***". A client library may quote a URL that contains the password.
func (c WatermillConfig) maskPassword(err error) error {
	if err == nil || c.Password == "" || !strings.Contains(err.Error(), c.Password) {
		return err
	}
	return errors.New(strings.ReplaceAll(err.Error(), c.Password, "***"))
}
