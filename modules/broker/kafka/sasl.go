package kafka

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"holon/configs"
	"holon/modules/broker"
)

// saslSettings holds the login settings under the key sasl.
type saslSettings struct {
	Mechanism    string `yaml:"mechanism" help:"SASL mechanism; plain, scram-sha-256 or scram-sha-512; empty means no SASL"`
	User         string `yaml:"user" like:"username" help:"user to log in as"`
	Password     string `yaml:"password" secret:"optional" help:"the user's password"`
	PasswordFile string `yaml:"password_file" help:"file with the password; it is read for each new connection"`
}

func (s saslSettings) enabled() bool { return s != saslSettings{} }

func (s saslSettings) validate() error {
	if !s.enabled() {
		return nil
	}
	var userErr error
	if s.User == "" {
		userErr = configs.Invalid("sasl.user", "must be set when sasl is used")
	}
	return errors.Join(configs.OneOf("sasl.mechanism", s.Mechanism, "plain", "scram-sha-256", "scram-sha-512"), userErr)
}

func (s saslSettings) readPassword() (string, error) {
	password, err := broker.Secret("sasl.password", s.Password, s.PasswordFile)
	if err == nil && password == "" {
		return "", fmt.Errorf("the user %q has no password: set sasl.password_file or sasl.password", s.User)
	}
	return password, err
}

// mechanism returns the SASL mechanism. It reads the password again for each connection.
func (s saslSettings) mechanism() sasl.Mechanism {
	if s.Mechanism == "plain" {
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := s.readPassword()
			return plain.Auth{User: s.User, Pass: password}, err
		})
	}
	auth := func(context.Context) (scram.Auth, error) {
		password, err := s.readPassword()
		return scram.Auth{User: s.User, Pass: password}, err
	}
	if s.Mechanism == "scram-sha-256" {
		return scram.Sha256(auth)
	}
	return scram.Sha512(auth)
}
