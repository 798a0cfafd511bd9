package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"holon/modules/broker"
	"holon/modules/broker/internal/cleartext"
)

const dialTimeout = 5 * time.Second

// clusterSettings holds the settings for connecting to a Kafka cluster, which are the same for sending and for receiving.
type clusterSettings struct {
	brokers  []string
	useTLS   bool
	tls      broker.TLS
	sasl     saslSettings
	insecure bool

	createTopics         bool
	partitions, replicas int
}

func (c clusterSettings) String() string {
	if c.usesTLS() {
		return strings.Join(c.brokers, ",") + " (TLS)"
	}
	return strings.Join(c.brokers, ",")
}

func (c clusterSettings) tlsPolicy() cleartext.TLSPolicy {
	return cleartext.TLSPolicy{TLSRequested: c.useTLS || c.tls != broker.TLS{}, HasCredentials: c.sasl.enabled(), Insecure: c.insecure}
}

func (c clusterSettings) usesTLS() bool { return c.tlsPolicy().UseTLS(c.brokers...) }

// clientOptions reads the secrets and certificates, and returns the Kafka client options that sending and receiving have in common.
func (c clusterSettings) clientOptions(env broker.Env) ([]kgo.Opt, error) {
	options := []kgo.Opt{
		kgo.SeedBrokers(c.brokers...),
		kgo.ClientID(cmp.Or(env.Program, "holon") + "." + env.Name + "." + env.Node),
		kgo.DisableClientMetrics(),
		// Retry only long enough to find a new partition leader. holon retries longer failures itself, and shows operators the reason
		// meanwhile.
		kgo.RequestRetries(3),
		kgo.MetadataMinAge(250 * time.Millisecond),
		kgo.MetadataMaxAge(metadataMaxAge),
	}
	if c.sasl.enabled() {
		mechanism, err := c.sasl.mechanism(env)
		if err != nil {
			return nil, err
		}
		options = append(options, kgo.SASL(mechanism))
	}
	if !c.usesTLS() {
		return append(options, kgo.Dialer(c.dialWithoutTLS)), nil
	}
	config, err := c.tls.Config(env)
	if err != nil {
		return nil, err
	}
	dialer := tls.Dialer{NetDialer: &net.Dialer{Timeout: dialTimeout}, Config: config}
	return append(options, kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := dialer.DialContext(ctx, network, addr)
		// If the handshake times out, the error is a bare context error that names neither the step nor the address.
		if _, isOpError := errors.AsType[*net.OpError](err); !isOpError && errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
			return nil, fmt.Errorf("%s has not completed the TLS handshake in %s: check that the port has TLS", addr, dialTimeout)
		}
		return conn, err
	})), nil
}

// dialWithoutTLS connects without TLS, unless that would expose credentials.
func (c clusterSettings) dialWithoutTLS(ctx context.Context, network, addr string) (net.Conn, error) {
	if err := c.tlsPolicy().CheckDial(addr); err != nil {
		return nil, err
	}
	return (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, network, addr)
}

// addOperatorHint adds advice for the operator to a connection or login error. The advice comes first, because long errors are truncated when
// they are shown.
func (c clusterSettings) addOperatorHint(err error) error {
	_, untrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		credentials, toCheck := c.sasl.describeCredentials()
		// Kafka keeps a password for each SCRAM mechanism, and responds alike if the user has none for this one.
		return fmt.Errorf("the broker refused %s: check %s, and sasl.mechanism: %w", credentials, toCheck, err)
	case strings.Contains(fmt.Sprint(err), "cannot determine the region"): // franz-go has no type for this error
		return fmt.Errorf("the broker's name does not show its AWS region: set AWS_REGION: %w", err)
	case errors.Is(err, kerr.UnsupportedSaslMechanism), errors.Is(err, kerr.IllegalSaslState):
		return fmt.Errorf("the broker does not offer %s on this port: check sasl.mechanism and brokers: %w", c.sasl.Mechanism, err)
	case strings.Contains(fmt.Sprint(err), "appear to be a tls alert"): // franz-go has no type for this error
		return fmt.Errorf("the broker expects TLS on this port: set use_tls: true: %w", err)
	case untrusted:
		return fmt.Errorf("the broker's certificate is not trusted: check tls.ca_file and tls.server_name: %w", err)
	case op != nil && op.Op == "remote error": // a TLS alert
		return fmt.Errorf("the broker refused the TLS handshake: check tls.cert_file and tls.key_file: %w", err)
	case op != nil && op.Timeout():
		return fmt.Errorf("the broker does not respond: %w", err)
	case notTLS, errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return fmt.Errorf("the broker closed the connection: if this lasts, check %s: %w", c.likelyWrongSettingsHint(), err)
	}
	return err
}

// likelyWrongSettingsHint lists the settings that may be wrong if a broker closes connections without giving a reason.
func (c clusterSettings) likelyWrongSettingsHint() string {
	transport, user := "whether it needs use_tls: true", "whether it needs sasl"
	if c.usesTLS() {
		transport = "that the port has TLS"
	}
	if c.sasl.enabled() {
		_, toCheck := c.sasl.describeCredentials()
		user = "sasl.mechanism, " + toCheck
	}
	return transport + ", and " + user
}
