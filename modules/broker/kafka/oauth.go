package kafka

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"holon/modules/broker"
	"holon/modules/broker/internal/endpoint"
)

// minTokenLifetime is how long a token must still be valid to be used for another connection.
const minTokenLifetime = time.Minute

// tokenFileMechanism returns OAUTHBEARER with the token in a file, or an error if the file cannot be read now.
func tokenFileMechanism(file string) (sasl.Mechanism, error) {
	readToken := func(context.Context) (oauth.Auth, error) {
		token, err := broker.Secret("sasl.token", "", file)
		return oauth.Auth{Token: strings.TrimSpace(token)}, err
	}
	_, err := readToken(context.Background())
	return oauth.Oauth(readToken), err
}

// clientCredentialsMechanism returns OAUTHBEARER with tokens from the setting token_url. It caches a token itself, because
// oauth2.ReuseTokenSource takes neither a context nor a new secret for each request.
func clientCredentialsMechanism(s saslSettings, env broker.Env) sasl.Mechanism {
	transport := endpoint.NewTransport(&tls.Config{MinVersion: tls.VersionTLS12, RootCAs: env.Roots}, 1, true)
	transport.DisableKeepAlives = true // requests are rare, and nothing would close an idle connection
	// A redirect could lead the secret to another host, or to a URL without TLS.
	client := &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	var cached atomic.Pointer[oauth2.Token]
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		if token := cached.Load(); token != nil && time.Until(token.Expiry) > minTokenLifetime {
			return oauth.Auth{Token: token.AccessToken}, nil
		}
		secret, err := s.readPassword()
		if err != nil {
			return oauth.Auth{}, err
		}
		ctx, cancel := context.WithTimeout(context.WithValue(ctx, oauth2.HTTPClient, client), credentialsTimeout)
		defer cancel()
		config := clientcredentials.Config{ClientID: s.User, ClientSecret: secret, TokenURL: s.TokenURL, Scopes: strings.Fields(s.Scope)}
		token, err := config.Token(ctx)
		if err != nil {
			// Further lines have the response's body, which may repeat the secret. The error is not wrapped, because a network error
			// would then be blamed on the broker.
			reason, _, _ := strings.Cut(err.Error(), "\n")
			return oauth.Auth{}, fmt.Errorf("no OAuth token (check sasl.token_url, sasl.scope, sasl.user and the password): %s", reason)
		}
		cached.Store(token)
		return oauth.Auth{Token: token.AccessToken}, nil
	})
}
