package systemtest

import (
	"database/sql"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/bcrypt"

	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// TestImportAccounts imports a file with good and bad rows, first as a dry run and then twice, and signs in with an imported password.
func TestImportAccounts(t *testing.T) {
	testenv.Slow(t)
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
		require.Regexp(t, `^.*users.csv:3: .*\n.*users.csv:5: .*\n.*users.csv:6: .*01/02/2024.*\n2 accounts: .*\nholon: `+summary+`, 3 bad rows\n$`, out)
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

// TestImportExportsOfOtherSystems imports files in the shapes that other systems export. In each, ada is an ordinary user, eve is banned, and
// sam has no password. The hashes come from OpenSSL, libxcrypt and the reference library of Argon2.
func TestImportExportsOfOtherSystems(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	client := &apiClient{t: t, url: start(t, dir).URL}
	runImport := func(code int, file string, flags ...string) string {
		t.Helper()
		return runCLIInDir(t, dir, code, append([]string{"user", "import", filepath.Join("testdata", "exports", file)}, flags...)...)
	}
	const usual = "0 completed, 1 without a password, 0 without their id, 1 unverified, 1 suspended"
	for _, step := range [][2]string{
		{"supabase.csv", usual}, {"supabase.json", usual}, {"keycloak.json", usual},
		{"auth0.csv", "3 without a password"}, {"auth0-hashes.json", "2 completed, 0 without a password"},
		{"clerk.csv", "1 unverified, 0 suspended (not every export says who is banned)"}, {"clerk-banned.csv", "1 completed"},
		{"django.csv", "1 without a password, 0 without their id, 3 unverified, 1 suspended"}, {"django.json", "3 accounts"},
	} {
		require.Contains(t, runImport(exit.OK, step[0], "--dry-run"), step[1], step[0])
		require.Contains(t, runImport(exit.OK, step[0]), step[1], step[0])
		require.Contains(t, runImport(exit.OK, step[0]), " 0 completed", step[0])
	}
	for system, id := range map[string]string{
		"supabase": "5b0e7c1a-0000-4000-8000-000000000011", "supabase-json": "5b0e7c1a-0000-4000-8000-000000000021",
		"auth0": "60a1", "clerk": "user_2ada", "keycloak": "c10a-ada", "django": "1", "django-json": "11",
	} {
		client.signIn("ada@" + system + ".example")
		require.Equal(t, id, client.expect(201, "POST", "/orders", oneBookOrder).field(t, "user_id"))
		require.Equal(t, "Ada Example", client.expect(200, "GET", "/users/"+id, "").field(t, "name"))
		refusal := client.expect(403, "POST", "/sessions", `{"email":"eve@`+system+`.example","password":"correct horse"}`)
		require.Equal(t, "account_suspended", refusal.field(t, "code"))
	}
	for _, withOtherHash := range []string{"bob@clerk.example", "bob@keycloak.example", "kim@keycloak.example"} {
		client.expect(401, "POST", "/sessions", `{"email":"`+withOtherHash+`","password":"`+strings.Repeat("wrong", 40)+`"}`)
		client.signIn(withOtherHash)
	}
	require.Contains(t, runImport(exit.Failed, "firebase.json"), "(Firebase's scrypt) is not supported; add --drop-unsupported-hashes")
	require.Contains(t, runImport(exit.OK, "firebase.json", "--drop-unsupported-hashes", "--dry-run", "--column", "localId=ignore"), "2 without their id")
	require.Contains(t, runImport(exit.OK, "firebase.json", "--drop-unsupported-hashes"), "2 without a password, 0 without their id, 0 unverified, 1 suspended")
}

// TestImportAfterAnUpgrade deletes three accounts. It leaves a different record of each: an order from release 0.4, an event
// from that release, and today's table. An account that release 0.4 has imported without a password must get one.
func TestImportAfterAnUpgrade(t *testing.T) {
	testenv.Deep(t)
	earlier := buildRelease(t, "0.4")
	t.Parallel()
	hash, err := bcrypt.GenerateFromPassword([]byte("correct horse"), bcrypt.MinCost)
	require.NoError(t, err)
	write := func(rows string) string {
		file := filepath.Join(t.TempDir(), "users.csv")
		require.NoError(t, os.WriteFile(file, []byte("id,email,password\n"+strings.ReplaceAll(rows, "HASH", string(hash))), 0o600))
		return file
	}
	for _, database := range []string{"", postgrestest.Database(t)} {
		dir := t.TempDir()
		removeRecord := func(module, rows string) {
			if database != "" {
				runSQL(t, database, `DELETE FROM "`+module+`".`+rows)
				return
			}
			db, err := sql.Open("sqlite", filepath.Join(dir, module+".db"))
			require.NoError(t, err)
			_, err = db.ExecContext(t.Context(), "DELETE FROM "+rows)
			require.NoError(t, errors.Join(err, db.Close()))
		}
		orderAndDelete := func(node *process, ids ...string) {
			for _, id := range ids {
				client := &apiClient{t: t, url: node.URL}
				client.signIn(id + "@example.com")
				client.expect(201, "POST", "/orders", oneBookOrder)
				client.expect(204, "DELETE", "/users/"+id, "")
			}
			node.AwaitEventsDelivered()
			node.Stop()
		}
		node := startBinary(t, earlier, dir, "--database", database)
		node.RunCommand("user", "import", write("1,1@example.com,HASH\n2,2@example.com,HASH\n3,3@example.com,HASH\n4,4@example.com"))
		orderAndDelete(node, "1", "2")
		removeRecord("user", "events WHERE key = '1'")
		orderAndDelete(start(t, dir, "--database", database), "3")
		removeRecord("order", "customers WHERE user_id IN ('2', '3')")
		removeRecord("order", "orders WHERE user_id IN ('2', '3')")

		node = start(t, dir, "--database", database)
		out := runCLIInDir(t, dir, exit.Failed, "user", "import", write("1,new@example.com,HASH\n2,2@example.com,HASH\n3,other@example.com\n4,4@example.com,HASH"))
		require.Equal(t, 3, strings.Count(out, "belonged to a deleted account"), out)
		orderAndDelete(node, "4")
	}
}
