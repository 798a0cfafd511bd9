package trust_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// TestStatements checks that other nodes can verify a signed statement, even after the signer's certificate has expired.
func TestStatements(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	here := newPeerAuth(t, trust.Issued(a, admin), false)
	ended := newPeerAuth(t, issue(t, a, order, time.Now().Add(-time.Minute), time.Second), false)
	text := []byte("order is here")
	p, err := ended.Sign(text)
	require.NoError(t, err)
	raw, err := json.Marshal(p)
	require.NoError(t, err)
	var again trust.Proof
	require.NoError(t, json.Unmarshal(raw, &again))
	who, err := here.VerifyStatement(text, again)
	require.NoError(t, err)
	require.Equal(t, order, who)

	_, err = here.VerifyStatement([]byte("user is here"), p)
	require.ErrorContains(t, err, "the signature of node order-1 is not valid")
	_, err = newPeerAuth(t, trust.Issued(authority(t, "shop"), admin), false).VerifyStatement(text, p)
	require.ErrorContains(t, err, "not of this cluster")
	for n := range len(p) {
		_, err := here.VerifyStatement(text, p[:n])
		require.Error(t, err)
	}
}

// TestKeysOfCompanies covers the other key types that external authorities use.
func TestKeysOfCompanies(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	long, err := rsa.GenerateKey(rand.Reader, 2048)
	require.NoError(t, err)
	_, short, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	for _, key := range []any{long, short} {
		raw, err := x509.MarshalPKCS8PrivateKey(key)
		require.NoError(t, err)
		b, err := trust.IssueFor(a, order, raw)
		require.NoError(t, err)
		d := newPeerAuth(t, fixedSource{b}, false)
		p, err := d.Sign([]byte("it"))
		require.NoError(t, err)
		who, err := d.VerifyStatement([]byte("it"), p)
		require.NoError(t, err)
		require.Equal(t, order, who)
	}
}
