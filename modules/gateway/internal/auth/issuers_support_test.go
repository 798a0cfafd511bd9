package auth_test

import (
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math/big"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
)

const (
	acmeIss = "https://id.acme.example/"
	acmeAud = "https://holon.example"
)

// acme returns the settings of an issuer that may use all algorithms.
func acme() auth.Issuer {
	i := auth.Issuer{Name: "acme", Issuer: acmeIss, Audience: acmeAud, JWKS: "https://id.acme.example/jwks.json", Roles: []string{"admin", "clerk"}}
	i.Defaults()
	i.Algorithms = auth.SupportedAlgorithms()
	return i
}

// signer is a signing key of an outside issuer.
type signer struct {
	id, alg string
	private crypto.Signer
}

// Keys of all kinds. Those of RSA take a while to make.
var (
	edKey   = signer{"ed-1", "EdDSA", newPair("ed-1").private}
	ecKey   = sync.OnceValue(func() signer { return signer{"ec-1", "ES256", must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))} })
	ec3Key  = sync.OnceValue(func() signer { return signer{"ec-3", "ES384", must(ecdsa.GenerateKey(elliptic.P384(), rand.Reader))} })
	rsaKey  = sync.OnceValue(func() signer { return signer{"rsa-1", "RS256", must(rsa.GenerateKey(rand.Reader, 2048))} })
	allKeys = sync.OnceValue(func() []signer { return []signer{edKey, ecKey(), ec3Key(), rsaKey()} })
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// edSigner is the Ed25519 key of a name.
func edSigner(id string) signer { return signer{id, "EdDSA", newPair(id).private} }

// as is the same key used by another algorithm.
func (s signer) as(alg string) signer { return signer{s.id, alg, s.private} }

// named is the same key under another id.
func (s signer) named(id string) signer { return signer{id, s.alg, s.private} }

// jwk is the key as it is published, without alg.
func (s signer) jwk() object {
	o := object{"kid": s.id, "use": "sig"}
	switch public := s.private.Public().(type) {
	case ed25519.PublicKey:
		o["kty"], o["crv"], o["x"] = "OKP", "Ed25519", encode(string(public))
	case *ecdsa.PublicKey:
		point := must(public.Bytes())
		half := len(point) / 2
		o["kty"], o["crv"], o["x"], o["y"] = "EC", public.Params().Name, encode(string(point[1:1+half])), encode(string(point[1+half:]))
	case *rsa.PublicKey:
		o["kty"], o["n"], o["e"] = "RSA", encode(string(public.N.Bytes())), encode(string(big.NewInt(int64(public.E)).Bytes()))
	}
	return o
}

// sign signs any two texts as header and claims.
func (s signer) sign(header, claims string) string {
	signed := encode(header) + "." + encode(claims)
	return signed + "." + base64.RawURLEncoding.EncodeToString(must(jwt.GetSigningMethod(s.alg).Sign(signed, s.private)))
}

// jwks is a set of keys as an issuer publishes it.
func jwks(keys ...object) []byte {
	if keys == nil {
		keys = []object{}
	}
	return must(json.Marshal(object{"keys": keys}))
}

// published are the signers' keys.
func published(signers ...signer) []byte {
	var keys []object
	for _, s := range signers {
		keys = append(keys, s.jwk())
	}
	return jwks(keys...)
}

// acmeToken returns a token of the issuer acme for ada, which is valid for an hour from now.
func acmeToken(s signer, now time.Time) tokenBuilder {
	return tokenBuilder{
		header: object{"alg": s.alg, "typ": "JWT", "kid": s.id},
		claims: object{"iss": acmeIss, "aud": acmeAud, "sub": "ada", "iat": now.Unix(), "exp": now.Add(time.Hour).Unix()},
	}
}

func (f tokenBuilder) by(s signer) string { return s.sign(text(f.header), text(f.claims)) }

// idp is the fake server of an external issuer. It counts its requests.
type idp struct {
	fetched atomic.Int32
	does    atomic.Pointer[auth.FetchFunc]
}

var errDown = errors.New("dial tcp: connection refused")

func down(context.Context, string) ([]byte, error) { return nil, errDown }

// returnBody responds at once with raw.
func returnBody(raw []byte) auth.FetchFunc {
	return func(context.Context, string) ([]byte, error) { return raw, nil }
}

// delayedFetch calls f after a delay.
func delayedFetch(after time.Duration, f auth.FetchFunc) auth.FetchFunc {
	return func(ctx context.Context, url string) ([]byte, error) {
		select {
		case <-time.After(after):
			return f(ctx, url)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func newIDP(f auth.FetchFunc) *idp {
	i := &idp{}
	i.respondWith(f)
	return i
}

// respondWith changes what the server does.
func (i *idp) respondWith(f auth.FetchFunc) { i.does.Store(&f) }

func (i *idp) fetch(ctx context.Context, url string) ([]byte, error) {
	i.fetched.Add(1)
	return (*i.does.Load())(ctx, url)
}

const refresh = 5 * time.Minute

// newIssuers returns issuers that are not started.
func newIssuers(t testing.TB, f auth.FetchFunc, dir string, now func() time.Time, list ...auth.Issuer) *auth.Issuers {
	t.Helper()
	is, err := auth.NewIssuers(auth.IssuersParams{List: list, Fetch: f, Dir: dir, RefreshInterval: refresh, Log: discard, Now: now})
	require.NoError(t, err)
	return is
}

// startForTest starts a component, and stops it when the test ends.
func startForTest[R interface {
	Start(context.Context) error
	Stop()
}](t testing.TB, r R) R {
	t.Helper()
	require.NoError(t, r.Start(t.Context()))
	t.Cleanup(r.Stop)
	return r
}

// newExternalAuthenticator returns an Authenticator with a small cache for the issuer acme. Its Keyring is not started.
func newExternalAuthenticator(t testing.TB, i *idp, now func() time.Time, list ...auth.Issuer) *auth.Authenticator {
	t.Helper()
	if list == nil {
		list = []auth.Issuer{acme()}
	}
	is := startForTest(t, newIssuers(t, i.fetch, t.TempDir(), now, list...))
	return authenticatorFor(t, is, now)
}

func authenticatorFor(t testing.TB, is *auth.Issuers, now func() time.Time) *auth.Authenticator {
	t.Helper()
	own := startForTest(t, auth.NewKeyring(newKeySource(returnKeys(userKey)), t.TempDir()+"/keys.json", keyRefreshInterval, discard, now))
	return auth.New(auth.Params{Keys: own, Issuers: is, CacheSize: 100, Now: now})
}
