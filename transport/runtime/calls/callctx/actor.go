package callctx

import (
	"context"
	"net/url"
	"strings"
)

// Actor is contract.Actor, whose package imports this one.
type Actor struct{ Subject, Key string }

// ActorName is the reserved name under which an actor is stored, and sent to another node, among the encoded context values:
//
//	~actor=SUBJECT&~actor=KEY
//
// Release 0.6 takes the two entries for a value with MayDiffer. So it passes them on, and never compares them. In a context of this
// release, the actor is not among the values, so no limit, comparison or grouping of values sees it.
const ActorName = "~actor"

const actorEntry = ActorName + "="

// InheritedActorOf returns the argument of [WithActor]. A request's own user is only in its principal.
func InheritedActorOf(ctx context.Context) Actor {
	if a := requestValuesOf(ctx).actor; a != nil {
		return *a
	}
	return Actor{}
}

// WithActor returns a context for work that a has caused.
func WithActor(ctx context.Context, a Actor) context.Context {
	return WithValuesAndActor(ctx, EncodedValuesOf(ctx), a)
}

// actorContext is a context that embeds its actor, so that the two need only one allocation.
type actorContext struct {
	requestValuesContext
	inherited Actor
}

// WithValuesAndActor combines [WithEncodedValues] and [WithActor].
func WithValuesAndActor(ctx context.Context, encoded string, a Actor) context.Context {
	if InheritedActorOf(ctx) == a {
		return WithEncodedValues(ctx, encoded)
	}
	c := &actorContext{requestValuesContext{Context: ctx, requestValues: *requestValuesOf(ctx)}, a}
	c.declared = encoded
	c.actor = &c.inherited
	return &c.requestValuesContext
}

// AppendActor adds an actor to a result of [EncodedValuesOf], unless it is zero.
func AppendActor(values string, a Actor) string {
	if a == (Actor{}) {
		return values
	}
	separator := "&"
	if values == "" {
		separator = ""
	}
	return values + separator + actorEntry + url.QueryEscape(a.Subject) + "&" + actorEntry + url.QueryEscape(a.Key)
}

// CutActor is the reverse of [AppendActor]. Release 0.6 may have sorted other values behind the actor.
func CutActor(encoded string) (values string, a Actor) {
	if !strings.Contains(encoded, actorEntry) {
		return encoded, Actor{}
	}
	others := make([]string, 0, 4)
	field := &a.Subject
	for entry := range strings.SplitSeq(encoded, "&") {
		if escaped, isActor := strings.CutPrefix(entry, actorEntry); isActor {
			*field, _ = url.QueryUnescape(escaped) // AppendActor has written it
			field = &a.Key
		} else {
			others = append(others, entry)
		}
	}
	return strings.Join(others, "&"), a
}
