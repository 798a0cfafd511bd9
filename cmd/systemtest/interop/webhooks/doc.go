// Package webhooks tests incoming webhooks against the senders' Go libraries, through a gateway. No real service takes part.
//
// stripe-go and twilio-go are the vendors' own libraries. go-github and slack-go are maintained by their communities. Only stripe-go can
// sign, so for the others a test signs, and requires that the library and holon agree on each request.
//
// The libraries take over half a minute of CPU time to compile, so these tests are long proofs. Run `HOLON_TEST_LONG=1 go test` in this
// folder.
package webhooks
