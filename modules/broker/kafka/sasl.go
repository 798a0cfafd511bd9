package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"holon/configs"
	"holon/modules/broker"
	"holon/modules/broker/internal/endpoint"
)

// These are the values of the setting sasl.mechanism that log in with temporary credentials.
const (
	mechanismOAuth = "oauthbearer"
	mechanismIAM   = "aws-msk-iam"
)

// credentialsTimeout limits the time to fetch temporary credentials. franz-go sets no limit.
const credentialsTimeout = 10 * time.Second

// saslSettings holds the login settings under the key sasl.
type saslSettings struct {
	Mechanism    string `yaml:"mechanism" help:"SASL mechanism; plain, scram-sha-256, scram-sha-512, oauthbearer or aws-msk-iam; empty means no SASL"`
	User         string `yaml:"user" like:"username" help:"user to log in as; with token_url, the OAuth client's id"`
	Password     string `yaml:"password" secret:"optional" help:"the user's password; with token_url, the OAuth client's secret"`
	PasswordFile string `yaml:"password_file" help:"file with the password; it is read for each new connection"`
	TokenFile    string `yaml:"token_file" help:"for oauthbearer, a file with the token; it is read for each new connection"`
	TokenURL     string `yaml:"token_url" help:"for oauthbearer, the URL that issues tokens for client credentials, in place of token_file"`
	Scope        string `yaml:"scope" help:"OAuth scopes to request from token_url, separated by spaces"`
}

func (s saslSettings) enabled() bool { return s != saslSettings{} }

// needsPassword reports whether the login needs a user and a password, either for the broker or for the OAuth token endpoint.
func (s saslSettings) needsPassword() bool { return s.Mechanism != mechanismIAM && s.TokenFile == "" }

func (s saslSettings) validate(insecure bool) error {
	if !s.enabled() {
		return nil
	}
	var err error
	switch {
	case s.Mechanism != mechanismOAuth && s.TokenFile+s.TokenURL != "":
		err = configs.Invalid("sasl.mechanism", "must be oauthbearer if sasl.token_file or sasl.token_url is set")
	case s.Mechanism == mechanismOAuth && (s.TokenFile == "") == (s.TokenURL == ""):
		err = configs.Invalid("sasl.mechanism", "is oauthbearer, which needs one source of tokens: set either sasl.token_file or sasl.token_url")
	case s.Scope != "" && s.TokenURL == "":
		err = configs.Invalid("sasl.scope", "has no effect without sasl.token_url: remove it")
	case !s.needsPassword() && s.User+s.Password+s.PasswordFile != "":
		err = configs.Invalid("sasl.user", "and the password have no effect with aws-msk-iam or sasl.token_file: remove them")
	case s.needsPassword() && s.User == "":
		err = configs.Invalid("sasl.user", "must be set when sasl is used")
	case s.TokenURL != "":
		_, err = endpoint.ParseURL("sasl.token_url", s.TokenURL, broker.TLS{}, insecure)
	}
	return errors.Join(configs.OneOf("sasl.mechanism", s.Mechanism, "plain", "scram-sha-256", "scram-sha-512", mechanismOAuth, mechanismIAM), err)
}

// describeCredentials returns what the broker has refused after a failed login, and what an operator should check.
func (s saslSettings) describeCredentials() (credentials, toCheck string) {
	switch s.Mechanism {
	case mechanismOAuth:
		return "the OAuth token", "the token's expiry, issuer, audience and scope"
	case mechanismIAM:
		return "the AWS credentials", "the role's permission kafka-cluster:Connect"
	}
	return fmt.Sprintf("the user %q", s.User), "sasl.user and the password"
}

func (s saslSettings) readPassword() (string, error) {
	password, err := broker.Secret("sasl.password", s.Password, s.PasswordFile)
	if err == nil && password == "" {
		return "", fmt.Errorf("the user %q has no password: set sasl.password_file or sasl.password", s.User)
	}
	return password, err
}

// mechanism checks that the secrets can be read, and returns the SASL mechanism. The mechanism reads them again for each connection.
func (s saslSettings) mechanism(env broker.Env) (sasl.Mechanism, error) {
	switch {
	case s.Mechanism == mechanismIAM:
		return iamMechanism()
	case s.TokenFile != "":
		return tokenFileMechanism(s.TokenFile)
	}
	if _, err := s.readPassword(); err != nil {
		return nil, err
	}
	scramAuth := func(context.Context) (scram.Auth, error) {
		password, err := s.readPassword()
		return scram.Auth{User: s.User, Pass: password}, err
	}
	switch s.Mechanism {
	case mechanismOAuth:
		return clientCredentialsMechanism(s, env), nil
	case "scram-sha-256":
		return scram.Sha256(scramAuth), nil
	case "scram-sha-512":
		return scram.Sha512(scramAuth), nil
	}
	return plain.Plain(func(context.Context) (plain.Auth, error) {
		password, err := s.readPassword()
		return plain.Auth{User: s.User, Pass: password}, err
	}), nil
}
