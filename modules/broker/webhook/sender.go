package webhook

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	standardwebhooks "github.com/standard-webhooks/standard-webhooks/libraries/go"

	"holon/modules/broker"
	"holon/modules/broker/internal/fanout"
)

// maxResponseBytes limits how much of a response's body is read. After a longer body, the connection cannot be reused.
const maxResponseBytes = 64 << 10

// sender sends each event to a webhook as one signed POST request.
type sender struct {
	target    *targetSettings
	userAgent string
	transport *http.Transport
	limiter   *fanout.Limiter
}

// Send posts the events concurrently. It reads the secrets for each batch, so that their files can be replaced while the node runs.
func (s *sender) Send(ctx context.Context, batch []broker.Event) error {
	c, err := s.target.readCredentials()
	if err != nil {
		return err
	}
	errs := make([]error, len(batch))
	started, reason := s.limiter.RunRequests(ctx, len(batch), func(ctx context.Context, i int) error {
		var affectsAll bool
		if affectsAll, errs[i] = s.post(ctx, batch[i], c); affectsAll {
			return errs[i]
		}
		return nil
	})
	for i := started; i < len(batch); i++ {
		errs[i] = reason
	}
	return broker.Results(errs)
}

// post sends one event. affectsAll is true if other events would fail in the same way.
func (s *sender) post(ctx context.Context, e broker.Event, c credentials) (affectsAll bool, err error) {
	request, err := s.newRequest(ctx, e, c)
	if err != nil {
		return true, err
	}
	// Use the transport directly. Unlike an http.Client, it follows no redirects, and does not put the secret URL into its errors.
	response, err := s.transport.RoundTrip(request)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return true, fmt.Errorf("%s has not responded in time (timeout is %s)", c.url.Host, s.target.Timeout)
	case err != nil:
		return true, fmt.Errorf("no response from %s: %s", c.url.Host, maskSecrets(err.Error(), c.url, c.authorization))
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // only the status matters, even if the body is cut off
	if response.StatusCode/100 == 2 {
		return false, nil
	}
	return responseError(c.url.Host, response, firstLine(maskSecrets(string(body), c.url, c.authorization)))
}

// newRequest returns the request for an event, signed with every key.
func (s *sender) newRequest(ctx context.Context, e broker.Event, c credentials) (*http.Request, error) {
	header, body := encodeEvent(e, s.target.Mode)
	id, now := webhookID(e), time.Now()
	signatures := make([]string, len(c.keys))
	for i, key := range c.keys {
		var err error
		if signatures[i], err = key.Sign(id, now, body); err != nil {
			return nil, fmt.Errorf("sign the request: %w", err)
		}
	}
	header.Set(standardwebhooks.HeaderWebhookID, id)
	header.Set(standardwebhooks.HeaderWebhookTimestamp, strconv.FormatInt(now.Unix(), 10))
	header.Set(standardwebhooks.HeaderWebhookSignature, strings.Join(signatures, " "))
	header.Set("User-Agent", cmp.Or(s.userAgent, "holon"))
	if c.authorization != "" {
		header.Set("Authorization", c.authorization)
	}
	// Let net/http retry the POST if the server has just closed the idle connection. net/http does so only for a request with an
	// Idempotency-Key header. The nil value enables the retry without sending the header.
	header["Idempotency-Key"] = nil
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("url is not a valid URL") // err would quote the secret URL
	}
	request.Header = header
	return request, nil
}

// webhookID returns the value of the webhook-id header, which stays the same across retries. An event that an operator replays gets a
// new id, because the receiving server might otherwise drop it as a duplicate.
func webhookID(e broker.Event) string {
	if replay := e.Attributes["replayid"]; replay != "" {
		return percentEncode(e.ID() + "_" + replay)
	}
	return percentEncode(e.ID())
}

func (s *sender) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}
