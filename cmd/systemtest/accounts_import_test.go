package systemtest

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestImportAccounts imports a file with good and bad rows, first as a dry run and then twice, and signs in with an imported password.
func TestImportAccounts(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("correct horse"), bcrypt.MinCost)
	require.NoError(t, err)
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "users.csv")
	require.NoError(t, os.WriteFile(file, []byte("User ID;E-Mail;Password;Verified;Role;Created\r\n"+
		"17;ada@example.com;{bcrypt}"+string(hash)+";TRUE;admin;2020-03-04 05:06:07\r\n"+
		"1,23E+17;eve@example.com;"+string(hash)+";;;\r\n"+
		"18;bob@example.com;;FALSE;;\r\n"+
		"19;joe@example.com;battery staple;;;\r\n"+
		"20;kim@example.com;;;;01/02/2024\r\n"), 0o600))
	node := startWithEnv(t, []string{"HOLON_USER_MAIL_VERIFY=send"}, dir) // a sign-up would get a mail
	var printed string
	runImport := func(summary string, flags ...string) {
		t.Helper()
		out, code := execInDir(t, dir, nil, append([]string{binary, "user", "import", file, "--config", "none", "--data-dir", dir}, flags...)...)
		require.Equal(t, exit.Failed, code, out)
		require.Regexp(t, `^.*users.csv:3: .*\n.*users.csv:5: .*\n.*users.csv:6: .*01/02/2024.*\nholon: `+summary+`, 3 bad rows\n$`, out)
		printed += out
	}

	runImport("dry run: 2 would be created, 0 exist already", "--dry-run")
	require.NotContains(t, runCLIInDir(t, dir, exit.OK, "user", "ls"), "example.com")
	runImport("2 created, 0 existed already")
	runImport("0 created, 2 existed already")
	require.Regexp(t, `\n17 +ada@example.com +admin +2020-03-04T05:06:07.000Z +verified\n18 +bob@example.com .* not verified\n$`, runCLIInDir(t, dir, exit.OK, "user", "ls"))
	(&apiClient{t: t, url: node.URL}).signIn("ada@example.com")
	// A mail is either still in the queue, or already in the folder.
	require.Equal(t, "0 waiting, 0 given up\n", runCLIInDir(t, dir, exit.OK, "user", "mail"))
	mails, err := filepath.Glob(filepath.Join(dir, "mail", "*.eml"))
	require.NoError(t, err)
	require.Empty(t, mails)

	node.Stop()
	require.Contains(t, node.FinalOutput(), "user import", "the audit log records the command")
	for _, secret := range []string{string(hash[len(hash)-20:]), "battery"} {
		require.NotContains(t, printed+node.FinalOutput(), secret)
	}
}
