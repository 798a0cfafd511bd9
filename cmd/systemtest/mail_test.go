package systemtest

import (
	"io"
	"net"
	"net/mail"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/settings"
	"holon/transport/runtime/testkit/testenv"
)

// subjectInbox is an SMTP session that passes on the subject of each mail.
type subjectInbox chan string

func (subjectInbox) Mail(string, *smtp.MailOptions) error { return nil }
func (subjectInbox) Rcpt(string, *smtp.RcptOptions) error { return nil }
func (subjectInbox) Reset()                               {}
func (subjectInbox) Logout() error                        { return nil }

func (in subjectInbox) Data(r io.Reader) error {
	m, err := mail.ReadMessage(r)
	if err == nil {
		in <- m.Header.Get("Subject")
	}
	return err
}

func (in subjectInbox) next(t *testing.T) (subject string) {
	t.Helper()
	select {
	case subject = <-in:
	case <-time.After(time.Minute):
		require.Fail(t, "no mail has arrived")
	}
	return subject
}

func startMailServer(t *testing.T) (addr string, inbox subjectInbox) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	inbox = make(subjectInbox, 10)
	server := smtp.NewServer(smtp.BackendFunc(func(*smtp.Conn) (smtp.Session, error) { return inbox, nil }))
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(listener) }) // it ends with Close
	t.Cleanup(func() {
		server.Close()
		serving.Wait()
	})
	return listener.Addr().String(), inbox
}

// TestMailsWaitForAServer runs a node on loopback as production does, first without a mail server.
func TestMailsWaitForAServer(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	program := nodetest.Program{Path: "holon-loans", Env: []string{settings.DevelopmentVariable + "="}}
	node := startProgram(t, program, dir)
	ada := &apiClient{t: t, url: node.URL}
	id := ada.register("ada@example.com")
	ada.expect(200, "POST", "/loans/7", "")
	ada.expect(200, "PUT", "/users/"+id+"/password", `{"current_password":"correct horse","password":"battery staple"}`)
	require.Equal(t, "mail_not_set_up", ada.expect(503, "POST", "/users/reset-link", `{"email":"ada@example.com"}`).field(t, "code"))
	require.Contains(t, string(node.RunCommand("user", "mail")), "1 waiting")
	node.AwaitOutputMatch(`loan\.jobs.*mail_not_set_up`)
	node.Stop()
	require.NoDirExists(t, filepath.Join(dir, "mail"))

	addr, inbox := startMailServer(t)
	program.Env = append(program.Env, "HOLON_SMTP_ADDR="+addr, "HOLON_SMTP_FROM=shop@example.com", "HOLON_USER_MAIL_URL=https://shop.test")
	startProgram(t, program, dir)
	require.ElementsMatch(t, []string{"Paid 7", "Your password at shop.test was changed"}, []string{inbox.next(t), inbox.next(t)})
}
