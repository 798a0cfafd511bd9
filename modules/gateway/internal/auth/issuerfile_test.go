package auth_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/modulestest"
	"holon/transport/status"
)

// dirWithSavedKeys returns a folder in which a run of three hours has kept acme's keys.
func dirWithSavedKeys(t *testing.T) (dir string) {
	t.Helper()
	dir = t.TempDir()
	is := newIssuers(t, returnBody(published(edKey)), dir, time.Now, acme())
	require.NoError(t, is.Start(t.Context()))
	advanceTime(3 * time.Hour)
	is.Stop()
	return dir
}

func TestRestartDuringAnOutage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := dirWithSavedKeys(t)
		info, err := os.Stat(filepath.Join(dir, "keys-acme.json"))
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		entries, err := os.ReadDir(dir)
		require.NoError(t, err)
		require.Len(t, entries, 1)

		for _, restarted := range []time.Duration{0, 10 * time.Hour, 10 * time.Hour} { // of keys up to 5 minutes old
			advanceTime(restarted)
			g := authenticatorFor(t, startForTest(t, newIssuers(t, down, dir, time.Now, acme())), time.Now)
			require.NoError(t, authenticate(t, g, edKey))
		}
		g := authenticatorFor(t, startForTest(t, newIssuers(t, down, dir, time.Now, acme())), time.Now)
		advanceTime(3 * time.Hour)
		require.NoError(t, authenticate(t, g, edKey), "23 hours")
		advanceTime(time.Hour)
		modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
		g = authenticatorFor(t, startForTest(t, newIssuers(t, down, dir, time.Now, acme())), time.Now)
		modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
	})
}

// Restarts do not reset the age of saved keys.
func TestRestartsDoNotResetKeyAge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := dirWithSavedKeys(t)
		for range 25 {
			is := newIssuers(t, down, dir, time.Now, acme())
			require.NoError(t, is.Start(t.Context()))
			advanceTime(time.Hour)
			is.Stop()
		}
		g := authenticatorFor(t, startForTest(t, newIssuers(t, down, dir, time.Now, acme())), time.Now)
		modulestest.Refused(t, authenticate(t, g, edKey), status.Unavailable, "no_keys")
	})
}

// Saved keys are used only if they belong to this issuer, are complete and have a plausible fetch time.
func TestInvalidSavedKeysAreIgnored(t *testing.T) {
	t.Parallel()
	rewrite := func(change func(object)) func(t *testing.T, path string) {
		return func(t *testing.T, path string) {
			var o object
			require.NoError(t, json.Unmarshal(must(os.ReadFile(path)), &o))
			change(o)
			require.NoError(t, os.WriteFile(path, must(json.Marshal(o)), 0o600))
		}
	}
	content := func(raw string) func(t *testing.T, path string) {
		return func(t *testing.T, path string) { require.NoError(t, os.WriteFile(path, []byte(raw), 0o600)) }
	}
	for what, row := range map[string]struct {
		damage func(t *testing.T, path string)
		issuer func(*auth.Issuer)
	}{
		"gone":              {damage: func(t *testing.T, path string) { require.NoError(t, os.Remove(path)) }},
		"empty":             {damage: content("")},
		"null":              {damage: content("null")},
		"nothing in it":     {damage: content("{}")},
		"cut off":           {damage: content(`{"issuer":"` + acmeIss)},
		"empty set":         {damage: rewrite(func(o object) { o["set"] = object{"keys": []any{}} })},
		"no set":            {damage: rewrite(func(o object) { o["set"] = "x" })},
		"without a time":    {damage: rewrite(func(o object) { delete(o, "asked") })},
		"of the future":     {damage: rewrite(func(o object) { o["asked"] = time.Now().Add(time.Hour) })},
		"another issuer":    {issuer: func(i *auth.Issuer) { i.Issuer = "https://id.other.example/" }},
		"another address":   {issuer: func(i *auth.Issuer) { i.JWKS = "https://id.acme.example/v2/jwks.json" }},
		"another algorithm": {issuer: func(i *auth.Issuer) { i.Algorithms = []string{"ES256"} }},
		"another name":      {issuer: func(i *auth.Issuer) { i.Name = "acme-2" }},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				dir, i := dirWithSavedKeys(t), acme()
				if row.damage != nil {
					row.damage(t, filepath.Join(dir, "keys-acme.json"))
				}
				if row.issuer != nil {
					row.issuer(&i)
				}
				is := startForTest(t, newIssuers(t, down, dir, time.Now, i))
				synctest.Wait()
				require.Zero(t, is.IssuerStates()[0].Keys)
			})
		})
	}
}
