package credentials

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/settings"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/peers/trust"
)

func TestTokenWarning(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, c := range map[string]struct {
		age, left  time.Duration
		used, uses int
		state      string
		want       string
	}{
		"for a person":         {59 * time.Minute, time.Minute, 17, 18, trust.TokenValid, ""},
		"young":                {day, 364 * day, 899, 1000, trust.TokenValid, ""},
		"new and short":        {0, 2 * day, 0, 1, trust.TokenValid, ""},
		"last days":            {352 * day, 13 * day, 0, 1000, trust.TokenValid, "expires at"},
		"last uses":            {day, 364 * day, 900, 1000, trust.TokenValid, "has 100 of 1000 uses left"},
		"used up":              {day, 364 * day, 1000, 1000, trust.TokenUsedUp, "is used up"},
		"used by its one node": {day, 364 * day, 1, 1, trust.TokenUsedUp, ""},
		"just expired":         {366 * day, -day, 3, 1000, trust.TokenExpired, "expired at"},
		"long expired":         {375 * day, -10 * day, 3, 1000, trust.TokenExpired, ""},
		"revoked":              {360 * day, -time.Second, 999, 1000, trust.TokenRevoked, ""},
	} {
		got := TokenWarning(trust.TokenInfo{
			ID: "1", Invitation: trust.Invitation{Until: now.Add(c.left), Uses: c.uses}, Created: now.Add(-c.age), State: c.state, Used: c.used,
		}, now)
		require.Equal(t, c.want == "", got == "", "%s: %s", name, got)
		require.Contains(t, got, c.want, name)
	}
}

func TestTokenIsWarnedOfOnceADay(t *testing.T) {
	t.Parallel()
	dir, now := t.TempDir(), time.Now()
	a, err := CreateAuthority(dir, false)
	require.NoError(t, err)
	require.NoError(t, JoinTokenStore(dir).Add(a.NewToken(), trust.Invitation{Until: now.Add(100 * day), Uses: 9}, now))
	var w joinTokenMonitor
	var out bytes.Buffer
	for hours := 0; hours < 89*24; hours += 6 {
		w.check(dir, slog.New(slog.NewTextHandler(&out, nil)), now.Add(time.Duration(hours)*time.Hour))
	}
	require.Equal(t, 3, strings.Count(out.String(), "expires at"))
	require.Len(t, w.warnings(), 1)
}

// TestPreviousNodeNames uses a token.id file in the format of the first release that wrote one. Earlier releases wrote none.
func TestPreviousNodeNames(t *testing.T) {
	t.Parallel()
	const token, id = "hln1.aaaaaaaaaaaaaaaaaaaaaaaaaa.aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", "374708fff7719dd5\n"
	dir := t.TempDir()
	a, err := trust.NewAuthority("shop")
	require.NoError(t, err)
	for name, module := range map[string]string{"earlier": "order", "noted": "order", "other": "user"} {
		f := &datadir.NodeDir{Path: filepath.Join(dir, admin.NodesDir, name)}
		require.NoError(t, os.MkdirAll(f.Path, 0o700))
		b, err := a.Issue(trust.Subject{Node: name, Modules: []string{module}}, time.Now(), time.Hour)
		require.NoError(t, err)
		require.NoError(t, errors.Join(saveBundle(f, b), saveCACertificates(dir, b)))
		if name != "earlier" {
			require.NoError(t, f.WriteFile("token.id", []byte(id)))
		}
	}
	s := &settings.Settings{Loaded: &loader.Loaded{Config: loader.Config{Data: loader.Data{Dir: dir}}}, Placed: []string{"order"}}
	require.Equal(t, []string{"earlier", "noted"}, previousNodeNames(s, false))
	s.JoinToken = token
	require.Equal(t, []string{"noted"}, previousNodeNames(s, false))
	s.JoinToken = a.NewToken().String()
	require.Empty(t, previousNodeNames(s, false))
}
