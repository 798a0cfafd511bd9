package contract

import (
	"context"

	"holon/transport/runtime/calls/callctx"
)

// Actor says whose request has caused some work, as an audit trail needs. It gives no rights: check those with [PrincipalOf].
type Actor struct {
	// Subject is the user's [Principal.Subject], or [Operator].
	Subject string
	// Key is the ID of the request's API key. It is empty for a user who has signed in.
	Key string
}

// Operator is [Actor.Subject] for a command that calls a method. No user has this ID.
const Operator = "holon:operator"

// ActorOf returns the user or API key whose request has caused the work of ctx. That holds in the request's methods, and in the handlers,
// jobs, watchers and flows that follow from it, on any node. The result is zero for an anonymous request, a schedule or an inlet's message.
func ActorOf(ctx context.Context) Actor {
	if p := PrincipalOf(ctx); !p.Anonymous() && !p.Module() {
		return Actor{Subject: p.Subject, Key: p.Key}
	}
	return Actor(callctx.InheritedActorOf(ctx))
}
