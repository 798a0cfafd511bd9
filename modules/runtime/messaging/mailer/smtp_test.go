package mailer

import (
	"context"
	"io"
	"net"
	"net/textproto"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/mail"
)

// attemptTimeout is longer than any timeout that RFC 5321 suggests.
const attemptTimeout = time.Hour

// sendOverPipe sends a mail to a scripted server. It uses no socket, so that synctest's clock can advance.
func sendOverPipe(ctx context.Context, security string, serve func(*textproto.Conn)) error {
	d, err := newDraft("shop@example.com", mail.Message{To: []string{"ada@example.com"}})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	client, server := net.Pipe()
	go func() {
		defer server.Close()
		serve(textproto.NewConn(server))
	}()
	return smtpServer{Settings: Settings{TLS: security, Helo: "shop.example"}}.deliverOver(ctx, client, "mail.example", d)
}

func TestSlowServerGetsTheWholeAttempt(t *testing.T) {
	t.Parallel()
	const delay = attemptTimeout - time.Second
	for name, delays := range map[string]struct{ greeting, dot time.Duration }{"greeting": {greeting: delay}, "final dot": {dot: delay}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := sendOverPipe(t.Context(), noTLS, func(c *textproto.Conn) {
					<-time.After(delays.greeting)
					for reply := "220 ready"; c.PrintfLine("%s", reply) == nil; {
						line, _ := c.ReadLine() // after an error, the next write ends the loop
						switch reply = "250 ok"; line {
						case "DATA":
							_ = c.PrintfLine("354 go on")
							_, _ = c.ReadDotBytes()
							<-time.After(delays.dot)
						case "QUIT":
							reply = "221 bye"
						}
					}
				})
				<-time.After(delay) // lets the server end, also if the client has left early
				require.NoError(t, err)
			})
		})
	}
}

func TestMissingGreetingHintsAtImplicitTLS(t *testing.T) {
	t.Parallel()
	silent := func(c *textproto.Conn) { _, _ = io.Copy(io.Discard, c.R) }
	for name, c := range map[string]struct {
		security string
		serve    func(*textproto.Conn)
		fails    string
		hint     bool
	}{
		"starttls":                  {startTLS, silent, "deadline exceeded", true},
		"plain":                     {noTLS, silent, "deadline exceeded", true},
		"server times out first":    {startTLS, func(*textproto.Conn) { <-time.After(time.Minute) }, "EOF", true},
		"implicit already":          {implicitTLS, silent, "deadline exceeded", false},
		"silent after the greeting": {startTLS, func(c *textproto.Conn) { _ = c.PrintfLine("220 ready"); silent(c) }, "deadline exceeded", false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := sendOverPipe(t.Context(), c.security, c.serve)
				<-time.After(time.Minute) // lets the server end
				require.ErrorContains(t, err, c.fails)
				require.Equal(t, c.hint, strings.Contains(err.Error(), "smtp.tls: implicit"), "%v", err)
			})
		})
	}
}

func TestDefaultHelloName(t *testing.T) {
	t.Parallel()
	v4 := &net.TCPAddr{IP: net.ParseIP("192.0.2.7"), Port: 40000}
	require.Equal(t, "web-1.shop.example", defaultHelloName("Web-1.shop.example", v4))
	for _, hostname := range []string{"", "3f2a9c1b7d4e", "localhost", "Localhost.localdomain", "web_1.example", "web-.example", "a..example", "10.0.0.1"} {
		require.Equal(t, "[192.0.2.7]", defaultHelloName(hostname, v4), hostname)
	}
	require.Equal(t, "[IPv6:fe80::1]", defaultHelloName("web", &net.TCPAddr{IP: net.ParseIP("fe80::1"), Port: 40000, Zone: "eth0"}))
}

func TestAutomaticTLSMode(t *testing.T) {
	t.Parallel()
	for addr, want := range map[string]string{
		"smtp.example.com:25": startTLS, "10.0.0.1:587": startTLS, "smtp.example.com:465": implicitTLS, "localhost:1025": noTLS, "[::1]:25": noTLS,
	} {
		require.Equal(t, want, Settings{Addr: addr, TLS: autoTLS}.tlsMode(), addr)
	}
}
