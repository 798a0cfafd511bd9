// Package webhook sends and receives events as HTTP requests that are signed as Standard Webhooks (standardwebhooks.com) specifies.
// docs/brokers/webhooks.md has the settings.
package webhook

import (
	"time"

	"holon/modules/broker"
)

// Kind returns the broker named webhook, for outlets and inlets.
func Kind() broker.Kind {
	return broker.Kind{
		Name: "webhook",
		Target: func() broker.Target {
			return &target{Mode: broker.Structured, Concurrency: 8, Timeout: 15 * time.Second}
		},
		Hook: func() broker.Hook { return &hook{} },
	}
}
