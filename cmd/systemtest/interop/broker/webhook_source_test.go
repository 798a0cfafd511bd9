package broker_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"holon/modules/broker"
)

// gatewaySenders is the number of concurrent requests of the webhook sender.
const gatewaySenders = 64

// gatewaySource returns a source that posts signed webhooks to an inlet, through each gateway in turn. The HTTP response is the
// acknowledgement.
func gatewaySource(c *cluster, inlet string) inletSource {
	var open atomic.Int64
	post := func(ctx context.Context, id, contentType string, body []byte) error {
		open.Add(1)
		defer open.Add(-1)
		header := signedWebhookHeaders(webhookSecret, id, time.Now(), body)
		header.Set("Content-Type", contentType)
		return c.do(ctx, http.MethodPost, c.nextNode().http+"/hooks/"+inlet, header, body, nil)
	}
	return inletSource{
		settings: fmt.Sprintf("webhook: {secret: %q}", webhookSecret),
		send: func(ctx context.Context, batch []broker.Event) error {
			return sendInKeyOrder(batch, func(e broker.Event) error { return post(ctx, e.ID(), broker.StructuredType, e.Structured()) })
		},
		sendRaw:        func(ctx context.Context, id string, body []byte) error { return post(ctx, id, "text/plain", body) },
		unacknowledged: func(testing.TB) int { return int(open.Load()) },
	}
}

// sendInKeyOrder sends the events of each key in order, and different keys concurrently. Each goroutine stops at its first error.
func sendInKeyOrder(batch []broker.Event, send func(broker.Event) error) error {
	queues, queueOf := make([][]broker.Event, gatewaySenders), map[string]int{}
	for _, e := range batch {
		i, known := queueOf[e.Key()]
		if !known {
			i = len(queueOf) % gatewaySenders
			queueOf[e.Key()] = i
		}
		queues[i] = append(queues[i], e)
	}
	errs := make([]error, gatewaySenders)
	var all sync.WaitGroup
	for i, queue := range queues[:min(len(queueOf), gatewaySenders)] {
		all.Go(func() {
			for _, e := range queue {
				if errs[i] = send(e); errs[i] != nil {
					return
				}
			}
		})
	}
	all.Wait()
	return errors.Join(errs...)
}
