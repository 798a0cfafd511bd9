package mailer_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/mail"
	"holon/modules/runtime/db/postgres/pgserver"
	"holon/transport/runtime/testkit/testenv"
)

// postfixSettings is the main.cf of a strict Postfix that looks up no name and delivers nothing. The argument is its folder.
const postfixSettings = `compatibility_level = 3.6
queue_directory = %[1]s/queue
data_directory = %[1]s/data
maillog_file = /dev/stdout
myhostname = postfix.example
inet_interfaces = 127.0.0.1
inet_protocols = ipv4
mynetworks = 127.0.0.1/32
mydestination =
relayhost =
alias_maps =
default_transport = discard
local_transport = discard
relay_transport = discard
virtual_transport = discard
smtp_dns_support_level = disabled
smtpd_peername_lookup = no
in_flow_delay = 0
smtputf8_enable = no
strict_rfc821_envelopes = yes
smtpd_helo_required = yes
smtpd_helo_restrictions = reject_invalid_helo_hostname, reject_non_fqdn_helo_hostname
smtpd_recipient_restrictions = reject_non_fqdn_recipient
`

// postfixServices is the master.cf. It has no queue manager and no SMTP client, so accepted mail stays in the queue. The argument is
// the address to listen on.
const postfixServices = `%s inet n - n - - smtpd
cleanup unix n - n - 0 cleanup
rewrite unix - - n - - trivial-rewrite
proxymap unix - - n - - proxymap
postlog unix-dgram n - n - 1 postlogd
`

// startPostfix runs a Postfix with its own folder and port until the test ends, and returns its address.
func startPostfix(t *testing.T) string {
	t.Helper()
	const postfix = "/usr/sbin/postfix"
	if _, err := os.Stat(postfix); err != nil {
		pgserver.SkipMissingProgram(t, "Postfix", "apt-get install postfix")
	}
	if os.Geteuid() != 0 {
		t.Skip("skipped: only root can start Postfix")
	}
	port, err := pgserver.FreePort()
	require.NoError(t, err)
	addr := fmt.Sprint("127.0.0.1:", port)

	dir := t.TempDir()
	require.NoError(t, os.Chmod(filepath.Dir(dir), 0o755)) // the daemons run as the user postfix
	require.NoError(t, os.Mkdir(filepath.Join(dir, "queue"), 0o755))
	for name, text := range map[string]string{"main.cf": fmt.Sprintf(postfixSettings, dir), "master.cf": fmt.Sprintf(postfixServices, addr)} {
		file := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o644))
		// Postfix waits until a file is some seconds old, in case an editor is still writing it.
		require.NoError(t, os.Chtimes(file, time.Time{}, time.Now().Add(-time.Minute)))
	}
	out, err := exec.CommandContext(t.Context(), postfix, "-c", dir, "check").CombinedOutput() // creates the queue's folders
	require.NoError(t, err, "%s", out)

	// The master is started directly, because "postfix start" would detach it from the test.
	daemons, err := exec.CommandContext(t.Context(), "/usr/sbin/postconf", "-c", dir, "-h", "daemon_directory").Output()
	require.NoError(t, err)
	master := exec.Command(filepath.Join(string(bytes.TrimSpace(daemons)), "master"), "-c", dir, "-s")
	var log bytes.Buffer
	master.Stdout, master.Stderr = &log, &log
	// On SIGTERM the master ends its whole process group, which must not be the test's.
	master.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	require.NoError(t, master.Start())
	t.Cleanup(func() {
		require.NoError(t, master.Process.Signal(syscall.SIGTERM))
		_ = master.Wait() // reports the signal; returns once every daemon has closed the log
		t.Log(&log)
	})
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr)
		return err == nil && conn.Close() == nil
	}, time.Minute, 10*time.Millisecond, "Postfix does not listen")
	return addr
}

func TestStrictPostfix(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	addr := startPostfix(t)
	send := func(helloName, to string) error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		c := clientOf(addr)
		c.Settings.Helo = helloName
		return c.Send(ctx, letterTo(to))
	}

	require.NoError(t, send("", "ada@example.com"))
	require.NoError(t, send("", "max@müller.example"))

	err := send("container", "ada@example.com")
	require.ErrorContains(t, err, "Helo command rejected: need fully-qualified hostname")
	require.NotErrorIs(t, err, mail.ErrUndeliverable)

	err = send("", "jörg@example.com")
	require.ErrorContains(t, err, "does not offer SMTPUTF8")
	require.ErrorIs(t, err, mail.ErrUndeliverable)

	err = send("", "ada@-example.com")
	require.ErrorContains(t, err, "Bad recipient address syntax")
	require.ErrorIs(t, err, mail.ErrUndeliverable)
}
