package trust_test

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

func encode(t testing.TB, b interface{ Encode() ([]byte, error) }) string {
	t.Helper()
	text, err := b.Encode()
	require.NoError(t, err)
	return string(text)
}

// split takes the PEM blocks of a bundle apart: the node's certificate, the authority's and the key.
func split(text string) (cert, ca, key string) {
	parts := strings.SplitAfter(text, "-----\n")
	return parts[0] + parts[1], parts[2] + parts[3], parts[4] + parts[5]
}

func TestBundles(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	b := issue(t, a, order, time.Now(), time.Hour).bundle
	cert, ca, key := split(encode(t, b))
	got, err := trust.ParseBundle([]byte("a note of somebody's\n" + key + "\n" + ca + cert))
	require.NoError(t, err)
	require.Equal(t, order, got.Subject)
	require.Equal(t, "shop", got.Cluster)
	require.Equal(t, b.Until, got.Until)

	again, err := trust.ParseAuthority([]byte(encode(t, a)))
	require.NoError(t, err)
	require.Equal(t, "shop", again.Cluster())
	_, otherCA, otherKey := split(encode(t, issue(t, authority(t, "shop"), order, time.Now(), time.Hour).bundle))
	for text, says := range map[string]string{
		"":                      "there is no certificate in PEM form",
		cert + ca:               "there is no private key",
		cert + key:              "the certificate of the cluster's authority is missing",
		ca + key:                "none of the certificates is that of the private key",
		cert + ca + otherKey:    "none of the certificates is that of the private key",
		cert + ca + key + key:   "there is more than one private key",
		encode(t, a):            "the key is an authority's",
		otherCA + otherKey:      "none of the certificates is that of the private key",
		cert[:200] + "\n" + key: "there is no certificate in PEM form",
	} {
		_, err := trust.ParseBundle([]byte(text))
		require.ErrorContains(t, err, says)
	}
	require.True(t, b.HasGossipKey())
	require.False(t, got.HasGossipKey())
	for _, weak := range []string{"", "c2hvcA==\n"} {
		_, err = trust.ParseBundle([]byte(cert + ca + key + "-----BEGIN HOLON GOSSIP SECRET-----\n" + weak + "-----END HOLON GOSSIP SECRET-----\n"))
		require.ErrorContains(t, err, "it can be guessed")
	}
	_, err = trust.ParseAuthority([]byte(cert + ca + key))
	require.ErrorContains(t, err, "is a node's, not an authority's")
	_, err = trust.ParseAuthority([]byte(cert + key))
	require.ErrorContains(t, err, "is a node's, not an authority's")
}

// TestInvalidNames checks that no certificate is issued for an invalid name.
func TestInvalidNames(t *testing.T) {
	t.Parallel()
	for _, cluster := range []string{"", "Shop", "shop 1", "a/b"} {
		_, err := trust.NewAuthority(cluster)
		require.ErrorContains(t, err, "a certificate cannot name the cluster")
	}
	a := authority(t, "shop")
	for _, s := range []trust.Subject{{}, {Node: "a/b"}, {Node: "a", Modules: []string{"order.x"}}, {Node: "a", Modules: []string{""}}} {
		_, err := a.Issue(s, time.Now(), time.Hour)
		require.ErrorContains(t, err, "a certificate cannot name the ")
	}
}

// TestBundleFilesAreReloaded checks that a rewritten bundle is reloaded, and that an invalid one leaves the old one in use.
func TestBundleFilesAreReloaded(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	write := func(path, text string, at time.Time) {
		require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
		require.NoError(t, os.Chtimes(path, at, at))
	}
	began := time.Now()
	for _, inFolder := range []bool{false, true} {
		dir := t.TempDir()
		path := filepath.Join(dir, "order.pem")
		put := func(text string, at time.Time) { write(path, text, at) }
		if inFolder {
			path = dir
			put = func(text string, at time.Time) {
				cert, ca, key := split(text + strings.Repeat("-----\n", 6))
				write(filepath.Join(dir, "tls.crt"), cert, at)
				write(filepath.Join(dir, "ca.crt"), ca, at)
				write(filepath.Join(dir, "tls.key"), key, at)
			}
		}
		_, err := trust.File(path, slog.New(slog.DiscardHandler))
		require.ErrorContains(t, err, "no such file")
		first := issue(t, a, order, began, time.Hour).bundle
		put(encode(t, first), began)
		source, err := trust.File(path, slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		until := func() time.Time {
			b, err := source.Bundle()
			require.NoError(t, err)
			return b.Until
		}
		require.Equal(t, first.Until, until())
		put("nonsense", began.Add(time.Second))
		require.Equal(t, first.Until, until())
		second := issue(t, a, order, began, 2*time.Hour).bundle
		put(encode(t, second), began.Add(2*time.Second))
		require.Equal(t, second.Until, until())
		put(encode(t, issue(t, a, admin, began, 3*time.Hour).bundle), began.Add(3*time.Second))
		require.Equal(t, second.Until, until(), "it is another node's")
	}
}

// TestRenewal checks that a node with the authority's key gets a new certificate after half of the old one's validity.
func TestRenewal(t *testing.T) {
	t.Parallel()
	now := time.Now()
	source := trust.IssuedAt(authority(t, "shop"), order, func() time.Time { return now })
	until := func() time.Time {
		b, err := source.Bundle()
		require.NoError(t, err)
		return b.Until
	}
	first := until()
	now = now.Add(trust.Lifetime/2 - time.Hour)
	require.Equal(t, first, until())
	now = now.Add(2 * time.Hour)
	require.WithinDuration(t, now.Add(trust.Lifetime), until(), time.Second)
	now = now.Add(-10 * trust.Lifetime) // the clock was wrong
	require.WithinDuration(t, now.Add(trust.Lifetime), until(), time.Second)
}

func FuzzParseBundle(f *testing.F) {
	a := authority(f, "shop")
	text := encode(f, issue(f, a, order, time.Now(), time.Hour).bundle)
	f.Add([]byte(text))
	f.Add([]byte(encode(f, a)))
	f.Add([]byte(text[:300]))
	f.Add([]byte(trust.NewSecret() + ",MDEyMzQ1Njc4OWFiY2RlZg=="))
	f.Fuzz(func(t *testing.T, text []byte) {
		_ = trust.CheckSecrets(string(text)) // it must not panic
		b, err := trust.ParseBundle(text)
		if err != nil {
			return
		}
		again, err := trust.ParseBundle([]byte(encode(t, b)))
		if err != nil || again.Node != b.Node || again.Cluster != b.Cluster {
			t.Fatalf("%v: %v became %v", err, b.Subject, again)
		}
	})
}

// Files that are written in place can be read at any length. Many of those lengths are a valid bundle with fewer keys or authorities.
func TestUnfinishedBundleIsIgnored(t *testing.T) {
	t.Parallel()
	a := authority(t, "shop")
	whole := encode(t, issue(t, a, order, time.Now(), time.Hour).bundle)
	cert, ca, key := split(whole)
	_, otherCA, _ := split(encode(t, issue(t, authority(t, "other"), order, time.Now(), time.Hour).bundle))
	for name, c := range map[string]struct {
		bundle, written string
		files           map[string]string
	}{
		"file":   {"order.pem", "order.pem", map[string]string{"order.pem": whole}},
		"folder": {".", "ca.crt", map[string]string{"tls.crt": cert + ca, "tls.key": key, "ca.crt": otherCA}},
	} {
		dir := t.TempDir()
		for file, text := range c.files {
			require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
		}
		source, err := trust.File(filepath.Join(dir, c.bundle), slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		before, text := bundleOf(t, source), c.files[c.written]
		for length := range len(text) - 1 { // the last newline does not matter
			require.NoError(t, os.WriteFile(filepath.Join(dir, c.written), []byte(text[:length]), 0o600))
			require.Same(t, before, bundleOf(t, source), "%s: %d of %d bytes were used", name, length, len(text))
		}
		require.NoError(t, os.WriteFile(filepath.Join(dir, c.written), []byte(text), 0o600))
		require.NotSame(t, before, bundleOf(t, source), name)
	}
}

// Some issuers put the root into tls.crt, and always leave ca.crt empty.
func TestBundleWithEmptyCAFileIsRenewed(t *testing.T) {
	t.Parallel()
	a, dir := authority(t, "shop"), t.TempDir()
	write := func(b *trust.Bundle) {
		cert, ca, key := split(encode(t, b))
		for file, text := range map[string]string{"tls.crt": cert + ca, "tls.key": key, "ca.crt": ""} {
			require.NoError(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600))
			require.NoError(t, os.Chtimes(filepath.Join(dir, file), b.Until, b.Until))
		}
	}
	write(issue(t, a, order, time.Now(), time.Hour).bundle)
	source, err := trust.File(dir, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	renewed := issue(t, a, order, time.Now(), 2*time.Hour).bundle
	write(renewed)
	require.Equal(t, renewed.Until, bundleOf(t, source).Until)
}
