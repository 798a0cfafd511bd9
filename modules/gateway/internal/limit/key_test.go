package limit_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/limit"
)

func TestAddress(t *testing.T) {
	t.Parallel()
	for from, to := range map[string]string{
		"192.0.2.1":              "192.0.2.1/32",
		"::ffff:192.0.2.1":       "192.0.2.1/32",
		"2001:db8:1:2:3:4:5:6":   "2001:db8:1:2::/64",
		"fe80::1%eth0":           "fe80::/64",
		"::1":                    "::/64",
		"::ffff:192.0.2.1%weird": "192.0.2.1/32",
	} {
		require.Equal(t, to, limit.ClientNetwork(netip.MustParseAddr(from)).String(), from)
	}
	require.Zero(t, limit.ClientNetwork(netip.Addr{}))
}

// With a limit of one request, each distinct key is allowed once.
func TestKeysAreDifferent(t *testing.T) {
	t.Parallel()
	one := limit.Policy{Name: "one", Requests: 1, Per: time.Hour}
	r := limit.NewRateLimiter(limit.DefaultKeys)
	now := time.Now()
	keys := []limit.ClientKey{
		{},
		limit.ClientKeyFromID("a", "bc"), limit.ClientKeyFromID("ab", "c"), limit.ClientKeyFromID("", "abc"), limit.ClientKeyFromID("abc", ""),
		limit.ClientKeyFromID("addr", "192.0.2.1/32"),
		limit.ClientKeyFromAddr(netip.MustParseAddr("192.0.2.1")), limit.ClientKeyFromAddr(netip.MustParseAddr("192.0.2.2")),
		limit.ClientKeyFromAddr(netip.MustParseAddr("2001:db8::1")), limit.ClientKeyFromAddr(netip.MustParseAddr("2001:db8:0:1::1")),
	}
	for _, k := range keys {
		require.True(t, r.TakeToken(one, k, 1, now).Allowed, "%v", k)
	}
	for _, k := range keys {
		require.False(t, r.TakeToken(one, k, 1, now).Allowed, "%v", k)
	}
	require.False(t, r.TakeToken(one, limit.ClientKeyFromAddr(netip.MustParseAddr("::ffff:192.0.2.1")), 1, now).Allowed, "the same address")
	require.False(t, r.TakeToken(one, limit.ClientKeyFromAddr(netip.MustParseAddr("2001:db8::2")), 1, now).Allowed, "the same network")
	two := one
	two.Name = "two"
	require.True(t, r.TakeToken(two, keys[1], 1, now).Allowed, "another policy")
	require.Equal(t, len(keys)+1, r.Counts().Keys)
}
