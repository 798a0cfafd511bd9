package edge

import (
	"context"
	"crypto/ed25519"
	"fmt"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
	"holon/transport/status"
)

// Accounts are what the gateway asks of the module user.
type Accounts interface {
	auth.KeySource
	auth.APIKeyChecker
	auth.AccountGetter
}

// NoAccounts returns what stands in for the module user in a program without it.
func NoAccounts() (Accounts, error) {
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	return noAccounts(public), nil
}

// noAccounts has no accounts, no API keys, and no tokens but those of outside issuers. Its one key has signed nothing, and nobody has the other half.
type noAccounts ed25519.PublicKey

func (n noAccounts) Keys(context.Context, user.KeysRequest) (user.KeySet, error) {
	return user.KeySet{Keys: []user.Key{{ID: "none", State: "current", Public: n}}}, nil
}

func (noAccounts) CheckAPIKey(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid: this program has no module user")
}

func (noAccounts) Get(context.Context, user.GetRequest) (user.User, error) {
	return user.User{}, status.New(status.NotFound, "", "this program has no accounts")
}
