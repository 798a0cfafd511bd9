package edge

import (
	"context"
	"crypto/ed25519"
	"fmt"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
	"holon/transport/status"
)

// Accounts is the part of the user module that the gateway calls.
type Accounts interface {
	auth.KeySource
	auth.APIKeyChecker
	auth.AccountGetter
}

// NewEmptyUserModule returns a stand-in for the user module, for programs that do not include it.
func NewEmptyUserModule() (Accounts, error) {
	public, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		return nil, fmt.Errorf("make a key: %w", err)
	}
	return emptyUserModule(public), nil
}

// emptyUserModule replaces the user module in a program that does not include that module. The gateway then accepts only tokens of
// external issuers. The stand-in publishes one public key whose private key was discarded, so no token can match the key.
type emptyUserModule ed25519.PublicKey

func (n emptyUserModule) Keys(context.Context, user.KeysRequest) (user.KeySet, error) {
	return user.KeySet{Keys: []user.Key{{ID: "none", State: "current", Public: n}}}, nil
}

func (emptyUserModule) CheckAPIKey(context.Context, user.CheckAPIKeyRequest) (user.CheckAPIKeyReply, error) {
	return user.CheckAPIKeyReply{}, status.New(status.Unauthenticated, "invalid_api_key", "the API key is not valid: this program has no module user")
}

func (emptyUserModule) Get(context.Context, user.GetRequest) (user.User, error) {
	return user.User{}, status.New(status.NotFound, "", "this program has no accounts")
}
