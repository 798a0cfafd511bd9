package mailer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	netmail "net/mail"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	gomail "github.com/wneessen/go-mail"
)

// connectTimeout limits the wait for a connection. It is below the usual time limit of a job or a step, so that a server which does not
// respond counts as an outage, and not as a failed attempt.
const connectTimeout = 15 * time.Second

var errRecipientNeedsUTF8 = errors.New("a recipient has non-ASCII characters before the @, and the server does not offer SMTPUTF8")

// qualifiedName matches a host name of two or more labels that is not an IP address.
var qualifiedName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

// smtpServer sends mail through an SMTP server. It opens a new connection for each mail.
type smtpServer struct {
	Settings
	roots *x509.CertPool
}

// sessionError is a failure before the client has offered the message. It would happen to any other message too.
type sessionError struct{ error }

// send delivers a mail to all its recipients or to none.
func (s smtpServer) send(ctx context.Context, d draft) error {
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	err := s.deliver(ctx, d)
	if err == nil {
		return nil
	}
	text := s.redactPassword(redactRecipients(err.Error(), d.recipients()))
	redacted := errors.New("SMTP server " + s.Addr + ": " + text)
	r, isRefusal := refusalOf(err, text)
	switch {
	case errors.Is(err, errRecipientNeedsUTF8), isRefusal && r.blamesRecipient():
		return undeliverable(redacted)
	case errors.As(err, new(sessionError)), isRefusal && r.isOutage():
		return unavailable(redacted)
	case isRefusal:
		return refused(redacted)
	default: // the server may have accepted the mail, so waiting without end could send it again and again
		return redacted
	}
}

// deliver opens the connection and sends the message.
func (s smtpServer) deliver(ctx context.Context, d draft) error {
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return sessionError{err}
	}
	socket, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return sessionError{err}
	}
	return s.deliverOver(ctx, socket, host, d)
}

// deliverOver sends the message and closes the socket. It manages the socket itself, because the library neither closes it after a
// failed handshake nor watches ctx after dialling.
func (s smtpServer) deliverOver(ctx context.Context, socket net.Conn, host string, d draft) error {
	closeSocket := func() { _ = socket.Close() } // the server's replies already show the outcome
	defer closeSocket()
	defer context.AfterFunc(ctx, closeSocket)()

	watched := &watchedConn{Conn: socket}
	conn, policy := net.Conn(watched), gomail.NoTLS
	config := &tls.Config{ServerName: host, RootCAs: s.roots, MinVersion: tls.VersionTLS12}
	switch s.tlsMode() {
	case noTLS:
	case implicitTLS:
		conn = tls.Client(watched, config)
	default:
		policy = gomail.TLSMandatory
	}
	hostname, _ := os.Hostname() // without a name, the client gives its address
	options := []gomail.Option{
		gomail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
		gomail.WithTLSPolicy(policy), gomail.WithTLSConfig(config), gomail.WithoutNoop(), gomail.WithoutRset(),
		gomail.WithHELO(cmp.Or(s.Helo, defaultHelloName(hostname, socket.LocalAddr()))),
		gomail.WithTimeout(math.MaxInt64), // the default of 15 s is too short for a server that delays its greeting or scans the mail
	}
	if s.Username != "" {
		// Authenticate with the PLAIN mechanism, which works however the server stores passwords. PLAIN does not hide the password,
		// but the connection uses TLS or stays on this machine.
		options = append(options, gomail.WithUsername(s.Username), gomail.WithPassword(s.Password),
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlain, gomail.SMTPAuthLogin))
	}
	client, err := gomail.NewClient(host, options...)
	if err != nil {
		return sessionError{err}
	}
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil && !watched.received && s.tlsMode() != implicitTLS {
		return sessionError{fmt.Errorf("no greeting (the port may need smtp.tls: implicit): %w", cmp.Or(ctx.Err(), err))}
	} else if err != nil {
		return sessionError{cmp.Or(ctx.Err(), err)}
	}
	// A failed QUIT is no error. If the server has accepted the mail, an error would make the caller send it again.
	defer func() { _ = session.Quit() }()
	asciiTo := !slices.ContainsFunc(d.recipients(), needsUTF8)
	asciiFrom := !needsUTF8(d.from)
	switch offered, _ := session.Extension("SMTPUTF8"); {
	case !offered && !asciiTo:
		return errRecipientNeedsUTF8
	case !offered && !asciiFrom:
		return sessionError{errors.New("the sender has non-ASCII characters before the @, and the server does not offer SMTPUTF8")}
	}
	// A relay may bounce a mail that is marked SMTPUTF8 if the next server lacks the extension.
	session.SkipSMTPUTF8(asciiTo && asciiFrom)
	if err := client.SendWithSMTPClient(session, d.encode(gomail.EncodingQP)); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

func needsUTF8(a *netmail.Address) bool { return !isASCII(a.Address) }

// defaultHelloName returns the host name if it is fully qualified, and otherwise the address literal of local (RFC 5321, 4.1.4).
// Strict servers refuse other names, such as those of containers.
func defaultHelloName(hostname string, local net.Addr) string {
	if name := strings.ToLower(hostname); qualifiedName.MatchString(name) && !strings.HasPrefix(name, "localhost.") {
		return name
	}
	addr, _ := netip.ParseAddrPort(local.String()) // a TCP address always parses
	if addr.Addr().Is6() {
		return "[IPv6:" + addr.Addr().WithZone("").String() + "]"
	}
	return "[" + addr.Addr().String() + "]"
}

// watchedConn records whether the server has sent anything. A port with implicit TLS stays silent until the client begins.
type watchedConn struct {
	net.Conn
	received bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received = c.received || n > 0
	return n, err
}

// redactPassword removes the password from a server's reply, also in the forms in which PLAIN and LOGIN send it.
func (s smtpServer) redactPassword(text string) string {
	if s.Password == "" {
		return text
	}
	encoded := func(secret string) string { return base64.StdEncoding.EncodeToString([]byte(secret)) }
	return strings.NewReplacer(encoded("\x00"+s.Username+"\x00"+s.Password), "***", encoded(s.Password), "***", s.Password, "***").Replace(text)
}

// redactRecipients replaces each recipient in a server's reply with its position among To, Cc and Bcc, as in RECIPIENT-2.
func redactRecipients(text string, recipients []*netmail.Address) string {
	placeholders := make(map[string]string)
	for i, a := range recipients {
		quoted := strings.Trim((&netmail.Address{Address: a.Address}).String(), "<>")
		for _, spelling := range []string{a.Address, strings.ToLower(a.Address), quoted} {
			placeholders[spelling] = fmt.Sprint("RECIPIENT-", i+1)
		}
	}
	var pairs []string
	// In descending order, an address comes before any other that is only its beginning.
	for _, spelling := range slices.Backward(slices.Sorted(maps.Keys(placeholders))) {
		pairs = append(pairs, spelling, placeholders[spelling])
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
