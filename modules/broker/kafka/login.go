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

// login is the group of settings named sasl.
type login struct {
	Mechanism    string `yaml:"mechanism" help:"plain, scram-sha-256 or scram-sha-512; empty means no SASL"`
	User         string `yaml:"user" like:"username" help:"user to log in as"`
	Password     string `yaml:"password" secret:"optional" help:"the user's password"`
	PasswordFile string `yaml:"password_file" help:"file that has the password; it is read for each new connection"`
}

func (l login) used() bool { return l != login{} }

func (l login) validate() error {
	if !l.used() {
		return nil
	}
	var user error
	if l.User == "" {
		user = configs.Invalid("sasl.user", "must be set when sasl is used")
	}
	return errors.Join(configs.OneOf("sasl.mechanism", l.Mechanism, "plain", "scram-sha-256", "scram-sha-512"), user)
}

func (l login) password() (string, error) {
	password, err := broker.Secret("sasl.password", l.Password, l.PasswordFile)
	if err == nil && password == "" {
		return "", fmt.Errorf("the user %q has no password: set sasl.password_file or sasl.password", l.User)
	}
	return password, err
}

func (l login) mechanism() sasl.Mechanism {
	if l.Mechanism == "plain" {
		return plain.Plain(func(context.Context) (plain.Auth, error) {
			password, err := l.password()
			return plain.Auth{User: l.User, Pass: password}, err
		})
	}
	auth := func(context.Context) (scram.Auth, error) {
		password, err := l.password()
		return scram.Auth{User: l.User, Pass: password}, err
	}
	if l.Mechanism == "scram-sha-256" {
		return scram.Sha256(auth)
	}
	return scram.Sha512(auth)
}
