package rabbitmq

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/cleartext"
)

// dialTimeout limits the total time for the TCP connection, the TLS handshake and the login.
const dialTimeout = 10 * time.Second

// serverSettings holds the address of RabbitMQ and the credentials, which both sending and receiving need.
type serverSettings struct {
	url, user, password, passwordFile string
	tls                               broker.TLS
	insecure                          bool
}

// validate checks the URL. Its errors never quote the URL, which may contain a password by mistake.
func (s serverSettings) validate() error {
	const form = "amqps://HOST[:PORT][/VHOST]"
	u, err := url.Parse(s.url)
	_, uriErr := amqp.ParseURI(s.url)
	switch {
	case s.url == "":
		return configs.Invalid("url", "is missing: write %s", form)
	case strings.Contains(s.url, "@"):
		return configs.Invalid("url", "must have no user or password: move them to the settings user and password_file")
	case err != nil || uriErr != nil || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "":
		return configs.Invalid("url", "must have the form %s, or amqp:// for a connection without TLS", form)
	}
	return cleartext.TLSPolicy{TLSRequested: s.tls != broker.TLS{}, HasCredentials: true, Insecure: s.insecure}.CheckURL("url", u, "amqps")
}

func (s serverSettings) String() string {
	if s.validate() != nil {
		return "an invalid URL"
	}
	return s.url
}

// authentication reads the password, and returns the SASL mechanism: PLAIN for a user with a password, or EXTERNAL for a client
// certificate.
func (s serverSettings) authentication() (amqp.Authentication, error) {
	password, err := broker.Secret("password", s.password, s.passwordFile)
	switch {
	case err != nil:
		return nil, err
	case s.user != "" && password != "":
		return &amqp.PlainAuth{Username: s.user, Password: password}, nil
	case s.user != "":
		return nil, fmt.Errorf("the user %s has no password: set password_file, or remove user to log in with a client certificate", s.user)
	case password != "" || s.tls.CertFile == "":
		return nil, errors.New("user is missing: set user and password_file, or only tls.cert_file and tls.key_file to log in with a client certificate")
	}
	return &amqp.ExternalAuth{}, nil
}

// dialer opens connections to RabbitMQ for one sender or receiver.
type dialer struct {
	server serverSettings
	tls    *tls.Config
	// connectionName is shown in RabbitMQ's list of connections.
	connectionName string
}

// newDialer returns a dialer, or an error if the password or the certificates cannot be read. role is "outlet" for a sender, and
// "inlet" for a receiver.
func newDialer(s serverSettings, env broker.Env, role string) (dialer, error) {
	if _, err := s.authentication(); err != nil {
		return dialer{}, err
	}
	config, err := s.tls.Config(env)
	return dialer{s, config, fmt.Sprintf("%s %s %s on %s", env.Program, role, env.Name, env.Node)}, err
}

// dial connects and logs in. The client library takes no context, so dial closes the socket if ctx ends first.
func (d dialer) dial(ctx context.Context) (*connection, error) {
	auth, err := d.server.authentication()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, dialTimeout, fmt.Errorf("no response within %s: check the host and the port in url", dialTimeout))
	defer cancel()
	properties := amqp.NewConnectionProperties()
	properties.SetClientConnectionName(d.connectionName)
	var socket net.Conn
	stopClose := func() bool { return true }
	client, err := amqp.DialConfig(d.server.url, amqp.Config{
		SASL: []amqp.Authentication{auth}, TLSClientConfig: d.tls.Clone(), Properties: properties,
		Dial: func(network, addr string) (_ net.Conn, err error) {
			if socket, err = new(net.Dialer).DialContext(ctx, network, addr); err == nil {
				stopClose = context.AfterFunc(ctx, func() { _ = socket.Close() })
			}
			return socket, err
		},
	})
	if !stopClose() {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", d.server, d.loginError(err, auth))
	}
	return newConnection(client, socket), nil
}

// loginError turns the error of a failed connection or login into one with advice for the operator.
func (d dialer) loginError(err error, auth amqp.Authentication) error {
	external := auth.Mechanism() == "EXTERNAL"
	switch {
	case errors.Is(err, amqp.ErrSASL) && external:
		return errors.New("RabbitMQ offers no login by certificate: enable its plugin rabbitmq_auth_mechanism_ssl and the mechanism EXTERNAL, or set user and password_file")
	case errors.Is(err, amqp.ErrSASL):
		return errors.New("RabbitMQ offers no login by password: remove user and the password, and set tls.cert_file and tls.key_file")
	case errors.Is(err, amqp.ErrCredentials) && external:
		return errors.New("RabbitMQ refused the client certificate: check that it has a user with the certificate's name")
	case errors.Is(err, amqp.ErrCredentials):
		return fmt.Errorf("RabbitMQ refused the user %s: check user and the password", d.server.user)
	case errors.Is(err, amqp.ErrVhost), hasAMQPErrorCode(err, amqp.NotAllowed):
		return fmt.Errorf("%w: check the virtual host in url, and the user's permissions for it", simplifyError(err))
	case hasAMQPErrorCode(err, amqp.FrameError), errors.As(err, new(tls.RecordHeaderError)):
		return fmt.Errorf("the handshake failed: check the port, and amqp:// or amqps:// in url (%w)", simplifyError(err))
	}
	return simplifyError(err)
}
