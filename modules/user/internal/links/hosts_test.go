package links_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user"
	"holon/modules/user/internal/links"
	"holon/transport/status"
)

func (r *replica) requestAt(host string, request func(context.Context, user.LinkRequest) (user.LinkReply, error), email string) {
	r.t.Helper()
	_, err := request(r.t.Context(), user.LinkRequest{Email: email, Host: host})
	require.NoError(r.t, err)
}

func TestLinkWaitsForTheOrgModule(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	r.account("ada@example.com")
	r.account("bo@example.com")
	r.orgFailure = status.New(status.Unavailable, "", "no instance")
	r.requestAt("south.shop.test", r.RequestReset, "ada@example.com")
	require.Empty(t, r.deliver())
	waiting := r.queue().Items[0]
	require.Contains(t, waiting.Error, "cannot check the link's host")
	require.Zero(t, waiting.Attempts, "an outage never makes the module give the mail up")

	// Neither the configured host nor an absolute page needs the org module.
	r.requestAt("shop.test", r.RequestReset, "bo@example.com")
	require.Contains(t, r.deliver()[0].Link, "https://shop.test/r#token=")
	r.requestAt("south.shop.test", r.RequestVerification, "bo@example.com")
	require.Contains(t, r.deliver()[0].Link, "https://shop.test/#/v?token=")

	r.orgFailure = nil
	r.pass(time.Minute)
	mail := r.deliver()[0]
	require.Contains(t, mail.Link, "https://south.shop.test/r#token=")
	require.Equal(t, "Reset your password at south.shop.test", mail.Subject)
	require.NoError(t, r.reset(tokenOf(mail)))
}

func TestOnlyAHostIsStored(t *testing.T) {
	t.Parallel()
	r := start(t, links.Settings{})
	for _, host := range []string{strings.Repeat("a.", 1000) + "test", "south.shop.test\x00", "south.shop.test/path"} {
		r.requestAt(host, r.RequestReset, "ada@example.com")
	}
	require.Equal(t, 3, r.countRows("mail_queue WHERE host = ''"))
}
