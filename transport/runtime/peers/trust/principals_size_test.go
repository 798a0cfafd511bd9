package trust_test

import (
	"log/slog"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/trust"
)

// TestSignatureSizeInALargeProgram checks that a forwarded signature does not grow with the number of modules that may move to the
// gateway's node. A call whose header exceeds 16 KiB is refused.
func TestSignatureSizeInALargeProgram(t *testing.T) {
	t.Parallel()
	large := trust.Subject{Node: "gw-1", Modules: []string{"gateway"}}
	for i := range 250 {
		large.Modules = append(large.Modules, "department-"+strconv.Itoa(i))
	}
	a, secrets := authority(t, "shop"), trust.NewSecret()+","+trust.NewSecret()
	for name, source := range map[string]func(trust.Subject) trust.Source{
		"authority": func(s trust.Subject) trust.Source { return trust.Issued(a, s) },
		"two secrets": func(s trust.Subject) trust.Source {
			source, err := trust.FromSecrets(func() (string, error) { return secrets, nil }, s, slog.New(slog.DiscardHandler))
			require.NoError(t, err)
			return source
		},
	} {
		middle := newRemoteAuth(t, source(order))
		got, _, err := forwardPrincipal(t, newRemoteAuth(t, source(large)), middle, ada)
		require.NoError(t, err, name)
		require.Less(t, len(got.Signature().By), 1500, name)
		_, proved, err := forwardPrincipal(t, middle, newRemoteAuth(t, source(users)), got)
		require.NoError(t, err, name)
		require.Equal(t, trust.Signed, proved, name)
	}
}
