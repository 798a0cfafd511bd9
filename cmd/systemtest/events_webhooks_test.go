package systemtest

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/terminal/exit"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/testkit/testenv"
)

// TestWebhooksOfStripeAndGitHub uses the manual's type for Stripe. It sends other types of events, and requests that are too large.
func TestWebhooksOfStripeAndGitHub(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	type Payment struct {
		Data struct {
			Object struct {
				Customer   string `json:"customer"`
				AmountPaid int64  `json:"amount_paid"`
			} `json:"object"`
		} `json:"data"`
	}
	const secret = "whsec_0123456789abcdefghijABCDEFGHIJ01"
	settled := contract.Topic[Payment]{Name: "payment.settled", Schema: 1, Key: func(p Payment) string { return p.Data.Object.Customer }}
	amounts := make(chan int64, 10)
	o := &inProcessNode{apiClient: apiClient{t: t}, program: testedProgram}
	o.program.Brokers = brokers()
	o.program.Modules = kernel.OpenAll(gatewayfx.Module(), modules.New(contract.Contract{Module: "payment", Major: 1, Topics: []contract.AnyTopic{settled}},
		modules.Database(fstest.MapFS{}), modules.Inbound(settled), modules.On(settled, func(_ context.Context, p Payment) error {
			amounts <- p.Data.Object.AmountPaid
			return nil
		})))
	o.start(t, strings.ReplaceAll(`inlets:
  stripe: {types: [invoice.paid=payment.settled], topic: ignore, webhook: {sender: stripe, secret: SECRET}}
  github: {topic: payment.settled, webhook: {sender: github, secret: SECRET}}
  small: {topic: payment.settled, max_bytes: 256KiB, webhook: {sender: github, secret: SECRET}}`, "SECRET", secret))
	sign := func(text string) []byte {
		mac := hmac.New(sha256.New, []byte(secret))
		mac.Write([]byte(text))
		return mac.Sum(nil)
	}
	post := func(code int, inlet, body string) string {
		now := fmt.Sprint(time.Now().Unix())
		return string(o.expect(code, "POST", "/hooks/"+inlet, body, "Stripe-Signature", fmt.Sprintf("t=%s,v1=%x", now, sign(now+"."+body)),
			"X-Hub-Signature-256", fmt.Sprintf("sha256=%x", sign(body)), "X-GitHub-Event", "push", "X-GitHub-Delivery", "1", "Expect", "100-continue").body)
	}
	event := func(eventType string, kilobytes int) string {
		return fmt.Sprintf(`{"id":%[1]q,"type":%[1]q,"data":{"object":{"customer":"cus_1","amount_paid":%d,"note":%q}}}`, eventType, kilobytes,
			strings.Repeat("文", kilobytes*1000/3))
	}

	post(202, "stripe", event("invoice.created", 1))
	post(202, "stripe", event("invoice.paid", 2))
	post(202, "github", event("", 600))
	post(202, "small", "payload="+url.QueryEscape(event("", 250)))
	for _, kilobytes := range []int{300, 2000} {
		require.Contains(t, post(413, "small", event("", kilobytes)), "inlets.small.max_bytes")
	}
	require.Eventually(t, func() bool { return len(amounts) == 3 }, time.Minute, 10*time.Millisecond)
	require.Equal(t, []int64{2, 600, 250}, []int64{<-amounts, <-amounts, <-amounts})
	metrics := string((&apiClient{t: t, url: "http://" + o.admin}).expect(200, "GET", "/metrics", "").body)
	require.Contains(t, metrics, `{inlet="stripe",result="ignored"} 1`)
	require.Contains(t, metrics, `{inlet="small",result="refused"} 2`)
	require.Contains(t, o.output.String(), "a webhook was refused")
	require.Contains(t, runCLIInDir(t, o.dir, exit.OK, "requests"), "/hooks/small")
}
