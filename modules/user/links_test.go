package user_test

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"io/fs"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/modules/user"
	"holon/modules/user/userfx"
	"holon/transport/contract"
)

var linkPattern = regexp.MustCompile(`(https?://[^/]+)(/\S+)#token=(\w+)`)

// linkIn returns the parts of the link in a text.
func linkIn(t *testing.T, text string) (site, path, token string) {
	t.Helper()
	found := linkPattern.FindStringSubmatch(text)
	require.NotNil(t, found, "no link in %s", text)
	return found[1], found[2], found[3]
}

func mailSettings(change func(*userfx.MailSettings)) modulestest.Option {
	return modulestest.Settings("user", func(s *userfx.Settings) { change(&s.Mail) })
}

// TestLinksOverSMTP follows a user from sign-up to a reset, and then searches everything that the node has written for the tokens.
func TestLinksOverSMTP(t *testing.T) {
	t.Parallel()
	var refusing atomic.Bool
	quoted := make(chan string, 10)
	server := smtptest.Start(t, smtptest.Config{Refuse: func(m smtptest.Message) error {
		if !refusing.Load() {
			return nil
		}
		quoted <- m.Body
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "spam: " + linkPattern.FindString(m.Body)}
	}})
	log := &syncBuffer{}
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{gatewayfx.Module(), userfx.Module()},
		modulestest.Log(slog.New(slog.NewJSONHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))),
		modulestest.MailServer(server.Addr, "shop@example.com"),
		mailSettings(func(s *userfx.MailSettings) {
			s.URL, s.Verify = "https://shop.test/", "require"
		}))
	post := func(path string, body map[string]string) modulestest.Reply {
		return n.Do(t, modulestest.Request{Method: http.MethodPost, Path: path, Body: body, Header: map[string]string{"X-Forwarded-Host": "other.test"}})
	}
	// open loads the page of the next mail's link as a browser would.
	open := func() (path, token string) {
		site, path, token := linkIn(t, server.Next(t).Body)
		require.Equal(t, "https://shop.test", site)
		page := n.Do(t, modulestest.Request{Method: http.MethodGet, Path: path, Header: map[string]string{"Accept": "text/html"}})
		require.Equal(t, http.StatusOK, page.Status, "%s", page.Body)
		require.Equal(t, "no-store", page.Header.Get("Cache-Control"))
		require.Equal(t, "text/html; charset=utf-8", page.Header.Get("Content-Type"))
		sum := sha256.Sum256(regexp.MustCompile(`(?s)<script type="module">(.*)</script>`).FindSubmatch(page.Body)[1])
		require.Contains(t, page.Header.Get("Content-Security-Policy"), "default-src 'none'; script-src 'sha256-"+base64.StdEncoding.EncodeToString(sum[:])+"';")
		return path, token
	}
	const ada = "ada@example.com"

	id := post("/users", map[string]string{"name": "Ada", "email": ada, "password": password}).
		OK(t, http.StatusCreated, "id", "name", "email", "created_at", "updated_at")["id"].(string)
	post("/sessions", map[string]string{"email": ada, "password": password}).Problem(t, http.StatusForbidden, "email_not_verified")
	path, verification := open()
	require.Equal(t, http.StatusNoContent, post(path, map[string]string{"token": verification}).Status)
	before := login(t, n, ada)
	require.Contains(t, string(n.Do(t, modulestest.Request{Method: http.MethodGet, Path: "/users/" + id, Token: before.AccessToken}).Body), `"email_verified":true`)

	require.Equal(t, http.StatusAccepted, post("/users/reset-link", map[string]string{"email": ada}).Status)
	path, reset := open()
	use := map[string]string{"token": reset, "password": modulestest.Password}
	require.Equal(t, http.StatusNoContent, post(path, use).Status)
	post(path, use).Problem(t, http.StatusUnprocessableEntity, "invalid_link")
	require.Equal(t, "Your password at shop.test was changed", server.Next(t).Subject)
	_, err := modulestest.Client[user.Sessions](n, "user", contract.Gateway).Refresh(t.Context(), user.RefreshRequest{RefreshToken: before.RefreshToken})
	require.Error(t, err, "a reset ends all sessions")

	moved := n.Do(t, modulestest.Request{Method: http.MethodPatch, Path: "/users/" + id, Token: n.SignIn(t, ada),
		Body: map[string]string{"email": "new@example.com", "current_password": modulestest.Password}})
	require.Equal(t, http.StatusOK, moved.Status, "%s", moved.Body)
	require.Contains(t, string(moved.Body), `"email":"ada@example.com","email_verified":true,"pending_email":"new@example.com"`)
	path, change := open()
	require.JSONEq(t, `{"valid": true, "verified": false}`, string(post("/users/check-link", map[string]string{"token": change}).Body))
	require.Equal(t, http.StatusNoContent, post(path, map[string]string{"token": change}).Status)
	require.Equal(t, ada, server.Next(t).To, "the former address gets a notice")

	refusing.Store(true)
	admin := modulestest.Client[user.MailAdmin](n, "user", contract.Node)
	_, err = admin.SendReset(t.Context(), user.AddressRequest{Email: "new@example.com"})
	require.NoError(t, err)
	_, _, unused := linkIn(t, <-quoted)
	require.Eventually(t, func() bool {
		queue, err := admin.ListMail(t.Context(), user.ListMailRequest{})
		return err == nil && queue.GivenUp == 1
	}, time.Minute, 5*time.Millisecond)

	// The copy is taken while the journal still holds every version of each row. user.db has the event log too.
	written := log.String()
	require.NoError(t, filepath.WalkDir(n.Dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		raw, err := os.ReadFile(path)
		written += string(raw)
		return err
	}))
	require.True(t, strings.Contains(written, "user.updated") && strings.Contains(written, "spam: https://shop.test"), "the search sees events and failures")
	for _, secret := range []string{verification, reset, change, unused, "sesame"} {
		require.Equal(t, -1, strings.Index(written, secret), "%s is in the log or in a file", secret)
	}
	require.NotRegexp(t, `(ada|new)@example.com`, log.String())
}

func TestMailOnLoopbackGoesToFiles(t *testing.T) {
	t.Parallel()
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{userfx.Module()})
	id, email := register(t, n, "ada@example.com").ID, "new@example.com"
	_, err := public(n).Update(modulestest.As(t, id), user.UpdateRequest{ID: id, Email: &email})
	require.NoError(t, err)
	links := modulestest.Client[user.Links](n, "user", contract.Gateway)
	_, err = links.RequestVerification(t.Context(), user.LinkRequest{Email: email})
	require.NoError(t, err)

	var files []string
	require.Eventually(t, func() bool {
		files, _ = filepath.Glob(filepath.Join(n.Dir, "mail", "*-verification.eml"))
		return len(files) > 0
	}, time.Minute, 5*time.Millisecond)
	all, err := os.ReadDir(filepath.Dir(files[0]))
	require.NoError(t, err)
	require.Len(t, all, 1, "by default, sign-up and a change of the address send nothing")
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	site, _, token := linkIn(t, string(text))
	require.Equal(t, "http://127.0.0.1:8080", site)
	u, err := links.VerifyEmail(t.Context(), user.VerifyEmailRequest{Token: token})
	require.NoError(t, err)
	require.True(t, u.EmailVerified)
}

type channelSender chan user.Mail

func (c channelSender) Send(_ context.Context, m user.Mail) error {
	c <- m
	return nil
}

// TestOwnSenderTextsAndPages has a granted module use all four methods, over the network, in a program without user's routes.
func TestOwnSenderTextsAndPages(t *testing.T) {
	t.Parallel()
	mails := make(channelSender, 10)
	m := userfx.With(userfx.Options{
		NoRoutes: true,
		Sender:   func(*slog.Logger) (channelSender, error) { return mails, nil },
		Texts: func(m user.Mail) user.Mail {
			m.Text = "Hallo " + m.Name + ": " + m.Link
			return m
		},
	})
	for _, method := range []contract.Described{user.RequestReset, user.ResetPassword, user.RequestVerification, user.VerifyEmail} {
		m = m.Grant(method, "profile")
	}
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{m, modules.New(contract.Contract{Module: "profile"}, modules.Needs("user"))},
		mailSettings(func(s *userfx.MailSettings) {
			s.ResetPage, s.VerifyPage = "https://app.test/neu", "https://app.test/ja"
		}))
	ada, links := register(t, n, "ada@example.com"), modulestest.Client[user.Links](n, "user", "profile")

	_, err := links.RequestVerification(t.Context(), user.LinkRequest{Email: ada.Email})
	require.NoError(t, err)
	token, found := strings.CutPrefix((<-mails).Text, "Hallo Ada: https://app.test/ja#token=")
	require.True(t, found)
	_, err = links.VerifyEmail(t.Context(), user.VerifyEmailRequest{Token: token})
	require.NoError(t, err)

	_, err = links.RequestReset(t.Context(), user.LinkRequest{Email: ada.Email})
	require.NoError(t, err)
	token, found = strings.CutPrefix((<-mails).Text, "Hallo Ada: https://app.test/neu#token=")
	require.True(t, found)
	u, err := links.ResetPassword(t.Context(), user.ResetPasswordRequest{Token: token, Password: "another horse"})
	require.NoError(t, err)
	require.Equal(t, ada.ID, u.ID)
	require.Equal(t, user.MailPasswordChanged, (<-mails).Kind)
}
