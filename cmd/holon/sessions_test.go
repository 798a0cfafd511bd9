package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/command"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
	"holon/modules/modulestest/testenv"
)

// TestOperatorEndsAccess uses the commands for sessions, passwords and roles, and two gateways.
func TestOperatorEndsAccess(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	one := start(t, dir)
	second := []string{"--name", "n2", "-m", "gateway", "--join", one.GossipAddr()}
	two := start(t, dir, second...)
	ada := &person{t: t, url: one.URL}
	ada.register("ada@example.com")
	at := func(node *process, token string) *person { return &person{t: t, url: node.URL, token: token} }
	// ends runs a command that must end a token, which both gateways have accepted before.
	ends := func(token string, verb func()) {
		t.Helper()
		for _, node := range []*process{one, two} {
			at(node, token).ask(200, "GET", "/orders", "")
		}
		verb()
		began := time.Now()
		for _, node := range []*process{one, two} {
			require.Eventually(t, func() bool {
				a, err := at(node, token).try("GET", "/orders", "")
				return err == nil && a.code == 401
			}, time.Minute, 20*time.Millisecond)
		}
		t.Logf("both gateways refuse the token after %s", time.Since(began).Round(time.Millisecond))
	}

	phone := ada.ask(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`)
	id := phone.field(t, "session_id")
	require.Regexp(t, `ID +SIGNED IN.*\n`+id+` .* 127\.0\.0\.1 .*\n.*\n$`, verbIn(t, dir, exit.OK, "user", "sessions", "ada@example.com"))
	ends(phone.field(t, "access_token"), func() {
		verbIn(t, dir, exit.OK, "user", "sign-out", "ada@example.com", "--session", id, "--node", "n2")
	})
	require.NotContains(t, verbIn(t, dir, exit.OK, "user", "sessions", "ada@example.com", "-o", "json"), id)

	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte(" battery staple\r\n"), 0o600))
	ends(ada.token, func() { verbIn(t, dir, exit.OK, "user", "set-password", "ada@example.com", "--password-file", file) })
	ada.ask(201, "POST", "/sessions", `{"email":"ada@example.com","password":" battery staple"}`)
	var out lockedBuffer
	require.Equal(t, exit.OK, command.Run(t.Context(), []string{"user", "set-password", "ada@example.com", "--config", "none", "--data-dir", dir},
		program.Environment{Program: tested, In: strings.NewReader("correct horse"), Out: &out, Err: &out}), "%s", &out)
	require.Contains(t, verbIn(t, dir, exit.OK, "user", "sessions", "ada@example.com"), "has no sessions")

	require.Contains(t, verbIn(t, dir, exit.OK, "user", "roles", "ada@example.com"), ": none")
	require.Contains(t, verbIn(t, dir, 1, "user", "roles", "ada@example.com", "--add", "editor"), "userfx.Options.Roles")
	require.Contains(t, verbIn(t, dir, 1, "user", "sign-out", "nobody@example.com"), "there is no such user")
	for _, args := range [][]string{
		{"sign-out"}, {"sign-out", "ada@example.com", "--everybody"}, {"sign-out", "ada@example.com", "--session", ""},
		{"set-password", "ada@example.com", "battery staple"}, {"set-password", "ada@example.com", "--password-file", os.DevNull},
	} {
		require.NotContains(t, verbIn(t, dir, exit.Usage, append([]string{"user"}, args...)...), "battery")
	}

	// A gateway that was down meanwhile refuses the token at once.
	ada.signIn("ada@example.com")
	at(two, ada.token).ask(200, "GET", "/orders", "")
	two.Stop()
	verbIn(t, dir, exit.OK, "user", "sign-out", "--everybody")
	require.Equal(t, "token_revoked", at(start(t, dir, second...), ada.token).ask(401, "GET", "/orders", "").field(t, "code"))

	one.Stop()
	log := one.FinalOutput() + two.FinalOutput()
	require.Regexp(t, `user set-password.*ada@example.com`, log)
	for _, secret := range []string{"battery", "correct horse", "list_revocations"} {
		require.NotContains(t, log, secret)
	}
}
