// Package callctx keeps holon's values of a request in its context: the user, the open transaction, the event that has caused the work,
// the scope of idempotency keys, the declared context values, and the [Journal] of its calls. Authors read theirs through package contract.
package callctx
