// Package webhook lets outlets send events as HTTP requests, and inlets receive such requests. The requests are signed as Standard Webhooks
// (standardwebhooks.com) specifies. An inlet can instead verify the signatures of Stripe, GitHub or Shopify. A program enables the package
// by listing [Kind] in cmd.Program.Brokers. docs/brokers.md shows the setup, and "holon config reference" prints the settings.
//
// docs/reference/webhooks.md describes the requests, responses, attributes and limits.
//
// # The parts
//
// The sender (sender.go) posts each event, and response.go decides what a failed request means for it. The hook (hook.go) verifies incoming
// requests, and vendors.go those of Stripe, GitHub and Shopify. secrets.go turns secrets into keys.
package webhook
