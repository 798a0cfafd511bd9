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

// maxResponseBytes is how much of a response's body is read. A longer body costs the connection.
const maxResponseBytes = 64 << 10

type sender struct {
	target    *target
	userAgent string
	transport *http.Transport
	limiter   *fanout.Limiter
}

// Send reads the secrets for each batch, so that their files can be replaced while the node runs.
func (s *sender) Send(ctx context.Context, batch []broker.Event) error {
	c, err := s.target.readCredentials()
	if err != nil {
		return err
	}
	errs := make([]error, len(batch))
	started, reason := s.limiter.Run(ctx, len(batch), func(ctx context.Context, i int) error {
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

// post sends one event. general reports that other events would fail in the same way.
func (s *sender) post(ctx context.Context, e broker.Event, c credentials) (affectsAll bool, err error) {
	request, err := s.newRequest(ctx, e, c)
	if err != nil {
		return true, err
	}
	// Unlike an http.Client, the transport follows no redirect, and does not put the URL into its errors.
	response, err := s.transport.RoundTrip(request)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return true, fmt.Errorf("%s has not responded in time (timeout is %s)", c.url.Host, s.target.Timeout)
	case err != nil:
		return true, fmt.Errorf("no response from %s: %s", c.url.Host, maskSecrets(err.Error(), c.url, c.authorization))
	}
	defer func() { _ = response.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // the status decides, also if the body breaks off
	if response.StatusCode/100 == 2 {
		return false, nil
	}
	return responseError(c.url.Host, response, firstLine(maskSecrets(string(body), c.url, c.authorization)))
}

func (s *sender) newRequest(ctx context.Context, e broker.Event, c credentials) (*http.Request, error) {
	header, body := encode(e, s.target.Mode)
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
	// This header is not sent. It lets the transport repeat a request whose kept connection the receiver had just closed.
	header["Idempotency-Key"] = nil
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		return nil, errors.New("url is not a valid URL") // err repeats it
	}
	request.Header = header
	return request, nil
}

// webhookID is the same for each attempt. A replay gets a new one, or a receiver that drops known ids would ignore it.
func webhookID(e broker.Event) string {
	if replay := e.Attributes["replayid"]; replay != "" {
		return escape(e.ID() + "_" + replay)
	}
	return escape(e.ID())
}

func (s *sender) Close() error {
	s.transport.CloseIdleConnections()
	return nil
}
