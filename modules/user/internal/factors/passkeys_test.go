package factors_test

import (
	"cmp"
	"encoding/json"
	"testing"
	"time"

	"github.com/descope/virtualwebauthn"
	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/core"
)

// passkey is a credential on a software authenticator. An empty origin means that of the challenge's host.
type passkey struct {
	device     virtualwebauthn.Authenticator
	credential virtualwebauthn.Credential
	origin     string
}

func newPasskey() passkey {
	return passkey{device: virtualwebauthn.NewAuthenticator(), credential: virtualwebauthn.NewCredential(virtualwebauthn.KeyTypeEC2)}
}

func (p passkey) relyingParty(id, host string) virtualwebauthn.RelyingParty {
	return virtualwebauthn.RelyingParty{ID: id, Origin: cmp.Or(p.origin, "https://"+host)}
}

// register takes both steps of a setup.
func (r *replica) register(key *passkey, id, host string) error {
	challenge, err := r.BeginFactor(r.as(id), user.BeginFactorRequest{Kind: "passkey", Host: host})
	if err != nil {
		return err
	}
	options, err := virtualwebauthn.ParseAttestationOptions(string(challenge.Options))
	require.NoError(r.t, err)
	key.device.Options.UserHandle = []byte(options.UserID)
	party := key.relyingParty(options.RelyingPartyID, host)
	response := virtualwebauthn.CreateAttestationResponse(party, key.device, key.credential, *options)
	_, err = r.AddFactor(r.as(id), user.AddFactorRequest{Ticket: challenge.Ticket, Credential: json.RawMessage(response)})
	return err
}

func (r *replica) addPasskey(id, host string) passkey {
	r.t.Helper()
	key := newPasskey()
	require.NoError(r.t, r.register(&key, id, host))
	return key
}

// sign requests a challenge, and signs it whether or not the challenge allows the passkey.
func (r *replica) sign(key passkey, host, token string) user.SignInWithPasskeyRequest {
	r.t.Helper()
	challenge, err := r.BeginPasskeySignIn(r.t.Context(), user.BeginPasskeySignInRequest{Host: host, SignInToken: token})
	require.NoError(r.t, err)
	options, err := virtualwebauthn.ParseAssertionOptions(string(challenge.Options))
	require.NoError(r.t, err)
	party := key.relyingParty(options.RelyingPartyID, host)
	response := virtualwebauthn.CreateAssertionResponse(party, key.device, key.credential, *options)
	return user.SignInWithPasskeyRequest{Ticket: challenge.Ticket, Credential: json.RawMessage(response)}
}

func (r *replica) signInWithPasskey(key passkey, host, token string) error {
	_, err := r.SignInWithPasskey(r.t.Context(), r.sign(key, host, token))
	return err
}

func TestPasskeySignIn(t *testing.T) {
	onBothEngines(t, func(t *testing.T, a, b *replica) {
		key, bobsKey := a.addPasskey("ada", "example.com"), b.addPasskey("bob", "example.com")
		request := a.sign(key, "example.com", "")
		session, err := b.SignInWithPasskey(t.Context(), request)
		require.NoError(t, err)
		require.Equal(t, "ada", session.UserID)
		_, err = a.SignInWithPasskey(t.Context(), request)
		requireReason(t, "sign_in_expired", err)

		token := a.signInToken("ada")
		challenge, err := b.BeginPasskeySignIn(t.Context(), user.BeginPasskeySignInRequest{SignInToken: token})
		require.NoError(t, err)
		options, err := virtualwebauthn.ParseAssertionOptions(string(challenge.Options))
		require.NoError(t, err)
		require.True(t, key.credential.IsAllowedForAssertion(*options))
		require.Len(t, options.AllowCredentials, 1)
		requireReason(t, "wrong_passkey", b.signInWithPasskey(bobsKey, "example.com", token))
		key.device.Options.UserHandle = nil
		require.NoError(t, b.signInWithPasskey(key, "example.com", token))

		requireReason(t, "passkey_taken", a.register(&key, "bob", "example.com"))
	})
}

func TestRefusedPasskeys(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	good := r.addPasskey("ada", "example.com")
	for name, change := range map[string]func(*passkey){
		"unknown":             func(p *passkey) { p.credential = newPasskey().credential },
		"another private key": func(p *passkey) { p.credential.Key = newPasskey().credential.Key },
		"no PIN":              func(p *passkey) { p.device.Options.UserNotVerified = true },
		"another user handle": func(p *passkey) { p.device.Options.UserHandle = []byte("bob") },
		"another backup flag": func(p *passkey) { p.device.Options.BackupEligible = true },
		"a stranger's origin": func(p *passkey) { p.origin = "https://example.com.evil.test" },
		"a tenant's origin":   func(p *passkey) { p.origin = "https://south.example.com" },
	} {
		key := good
		change(&key)
		require.Equal(t, "wrong_passkey", reasonOf(r.signInWithPasskey(key, "example.com", "")), name)
	}

	request := r.sign(good, "example.com", "")
	for _, credential := range []string{"", "null", "{}", string(r.sign(good, "example.com", "").Credential)} {
		_, err := r.SignInWithPasskey(t.Context(), user.SignInWithPasskeyRequest{Ticket: request.Ticket, Credential: []byte(credential)})
		requireReason(t, "wrong_passkey", err)
	}
	r.pass(10 * time.Minute)
	_, err := r.SignInWithPasskey(t.Context(), request)
	requireReason(t, "sign_in_expired", err)
	require.NoError(t, r.signInWithPasskey(good, "example.com", ""))

	withoutPIN := newPasskey()
	withoutPIN.device.Options.UserNotVerified = true
	requireReason(t, "wrong_passkey", r.register(&withoutPIN, "ada", "example.com"))
}

func TestPasskeyCounterAndFlags(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	key := newPasskey()
	key.device.Options.BackupEligible = true
	key.device.Options.ClientExtensionResults = map[string]any{"credProps": map[string]bool{"rk": true}}
	require.NoError(t, r.register(&key, "ada", "example.com"))
	key.device.Options.ClientExtensionResults = nil
	key.device.Options.BackupState = true
	for _, next := range []struct {
		counter uint32
		reason  string
	}{{0, ""}, {0, ""}, {7, ""}, {7, "wrong_passkey"}, {0, "wrong_passkey"}, {1 << 31, ""}} {
		key.credential.Counter = next.counter
		requireReason(t, next.reason, r.signInWithPasskey(key, "example.com", ""))
	}
	require.Contains(t, r.log.String(), "may have been copied")
}

func TestPasskeySites(t *testing.T) {
	t.Parallel()
	r := start(t, core.AccountPolicy{})
	key := r.addPasskey("bob", "north.example.com")
	require.NoError(t, r.signInWithPasskey(key, "south.example.com", ""))
	requireReason(t, "wrong_passkey", r.signInWithPasskey(key, foreignHost, ""))
	_, err := r.BeginPasskeySignIn(t.Context(), user.BeginPasskeySignInRequest{Host: foreignHost, SignInToken: r.signInToken("bob")})
	requireReason(t, "no_passkey", err)
	key.origin = "https://app.example.com"
	require.NoError(t, r.signInWithPasskey(key, "example.com", ""))

	for host, reason := range map[string]string{"evil.test": "unknown_site", "plain.test": "passkeys_not_available"} {
		requireReason(t, reason, r.register(new(newPasskey()), "bob", host))
	}
	for host, want := range map[string][]string{"evil.test": {"totp"}, "plain.test": {"totp"}, foreignHost: {"passkey", "totp"}} {
		kinds, err := r.Kinds(t.Context(), host)
		require.NoError(t, err)
		require.Equal(t, want, kinds, host)
	}

	require.NoError(t, r.signInWithPasskey(r.addPasskey("ada", foreignHost), foreignHost, ""))
}
