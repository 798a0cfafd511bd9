package webhook

import (
	"errors"
	"net/url"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/endpoint"
	"holon/modules/broker/internal/fanout"
)

// Kind returns the description of the broker "webhook", for cmd.Program.Brokers. It supports both sending and receiving.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "webhook",
		Target: func() broker.Target {
			return &targetSettings{Mode: broker.Structured, Concurrency: 8, Timeout: 15 * time.Second}
		},
		Hook: func() broker.Hook { return &incomingWebhookSettings{Sender: standardSender} },
	}
}

// targetSettings holds the settings for sending events as webhooks.
type targetSettings struct {
	URL               string        `yaml:"url" secret:"optional" help:"URL that each event is posted to; it is masked in output, because its path or query may be a secret"`
	URLFile           string        `yaml:"url_file" help:"file with the URL"`
	Secret            string        `yaml:"secret" secret:"optional" help:"secret that signs the requests, as whsec_ followed by base64; if you give several, separated by commas, each adds a signature"`
	SecretFile        string        `yaml:"secret_file" help:"file with the secret, or with one secret on each line"`
	Authorization     string        `yaml:"authorization" secret:"optional" help:"value of an Authorization header, such as Bearer and a token"`
	AuthorizationFile string        `yaml:"authorization_file" help:"file with the value of the Authorization header"`
	Mode              broker.Mode   `yaml:"mode" help:"where the CloudEvents attributes go; binary puts them into headers, and structured into the body"`
	Concurrency       int           `yaml:"concurrency" help:"maximum number of concurrent requests from each module of a node"`
	Timeout           time.Duration `yaml:"timeout" help:"time limit for one request"`
	Proxy             bool          `yaml:"proxy" help:"use the proxy that HTTPS_PROXY, HTTP_PROXY and NO_PROXY name"`
	Insecure          bool          `yaml:"insecure" help:"allow sending credentials without TLS; not needed for a host on loopback"`
	TLS               broker.TLS    `yaml:"tls" help:"certificates for https"`
}

// Validate checks the settings. It accepts an empty URL, because the URL is a secret that only the sending nodes need.
func (t *targetSettings) Validate() error {
	var urlErr error
	if t.URL != "" {
		_, urlErr = endpoint.ParseURL("url", t.URL, t.TLS, t.Insecure)
	}
	return errors.Join(urlErr, validateSecret(t.Secret),
		configs.OneOf("mode", string(t.Mode), string(broker.Structured), string(broker.Binary)),
		configs.Between("concurrency", t.Concurrency, 1, 512),
		configs.Between("timeout", t.Timeout, 10*time.Millisecond, 10*time.Minute))
}

// String returns the URL's scheme and host. It omits the path and the query, which may be secret, and does not read url_file.
func (t *targetSettings) String() string {
	u, err := url.Parse(t.URL)
	switch {
	case t.URLFile != "":
		return "the URL in url_file" // the setting may hold the secret URL by mistake
	case err != nil || u.Host == "":
		return "a webhook"
	}
	return u.Scheme + "://" + u.Host
}

func (t *targetSettings) Open(env broker.Env) (broker.Sender, error) {
	if _, err := t.readCredentials(); err != nil {
		return nil, err
	}
	config, err := t.TLS.Config(env)
	if err != nil {
		return nil, err
	}
	return &sender{
		target: t, userAgent: env.Program,
		transport: endpoint.NewTransport(config, t.Concurrency, t.Proxy),
		limiter:   fanout.New(t.Concurrency, t.Timeout),
	}, nil
}

// credentials holds the secret parts of a request.
type credentials struct {
	url           *url.URL
	keys          signingKeys
	authorization string
}

func (t *targetSettings) readCredentials() (c credentials, err error) {
	if c.url, err = t.readURL(); err != nil {
		return c, err
	}
	if c.keys, err = readKeys(t.Secret, t.SecretFile, "both sides need the same secret, and "+makeSecretHint, parseSigningKeys); err != nil {
		return c, err
	}
	if c.authorization, err = broker.Secret("authorization", t.Authorization, t.AuthorizationFile); err != nil {
		return c, err
	}
	if c.authorization = strings.TrimSpace(c.authorization); !httpguts.ValidHeaderFieldValue(c.authorization) {
		return c, errors.New("authorization cannot be sent as a header: it must be one line, such as Bearer and a token")
	}
	return c, nil
}

// readURL returns the validated URL from the setting url or url_file.
func (t *targetSettings) readURL() (*url.URL, error) {
	text, err := broker.Secret("url", t.URL, t.URLFile)
	switch {
	case err != nil:
		return nil, err
	case text == "":
		return nil, errors.New("neither url nor url_file is set: give the receiver's address, such as https://partner.example.com/hooks")
	case t.URLFile != "":
		return endpoint.ParseURL("url_file: the content", strings.TrimSpace(text), t.TLS, t.Insecure)
	}
	return endpoint.ParseURL("url", text, t.TLS, t.Insecure)
}
