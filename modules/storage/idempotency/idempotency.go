// Package idempotency lets a method keep its reply by an idempotency key, so that a repeated request gets the first reply and changes
// nothing. A constructor of a module with a database takes a *[Store], and the method calls [Do], sometimes after [Find].
//
// The reply is stored whole, instead of being rebuilt from the module's data. A repeated request thus gets the same reply even if the
// data has changed since, or an error if a field of the reply would be lost. The cost is one row for each request with an idempotency key,
// kept for 24 hours. For an order, that row has about 550 bytes. In a module that jobs can reach, a second, smaller row, the claim, is kept
// for 31 days. It stops a request and a job that was given the request's contract.Once from both doing the work.
//
// A method gets the idempotency key in a contract.Once, from one of these sources:
//   - A typed route with Keyed passes web.OnceOf(ctx).
//   - An HTML form has a hidden field with a random value, and its handler passes contract.Once{Key: r.FormValue("key")}.
//   - Another module passes the idempotency key of its own request, or the ID of the thing that its event is about.
package idempotency

import (
	"context"

	"holon/modules/runtime/work/replies"
	"holon/transport/contract"
)

// Store holds a module's replies by idempotency key, in the module's database. Any constructor of a module with a database can take it.
// The table stored_replies is then added to that database, and expired replies are removed every hour.
type Store replies.Store

// Do runs change in a transaction of the module, at most once for each idempotency key. If a request with the same key has already
// succeeded, Do returns that request's reply instead, and replayed is true. Without a key, Do only runs the transaction.
//
// Keys are separate for each tenant, user and operation, which is a name such as "cart.add". All anonymous requests count as one user, so
// their keys must be random. Background work, such as a job or a schedule, has keys of its own.
//
// Do fails with status.Invalid if a key returns with another request or other context values, if one run of a method uses it twice (see
// [contract.Once.For]), or if a request and a job that was given the request's Once both do the same work. It fails with status.Conflict
// if the work is for an event that is over 30 days old, and no reply is stored. It also does so if the key has a reply from another
// release, and Do cannot tell whether the request is the same, or if the reply was erased (see [Store.Forget]).
//
// Never rename an operation, except together with its module: a repeat would miss the stored reply, and do the work again.
//
// The rules of storage.Transact apply to change: it passes its context to each statement, may run more than once, and cannot call other
// modules. The reply is stored in the same transaction, so neither exists without the other. A request that has failed runs again.
func Do[Reply any](ctx context.Context, s *Store, operation string, once contract.Once, change func(context.Context) (Reply, error),
) (reply Reply, replayed bool, err error) {
	return replies.Do(ctx, (*replies.Store)(s), operation, once, change)
}

// Find returns the reply that [Do] has stored for a key, if there is one. Call it first in a method that does other work before Do,
// such as calls of other modules. It fails like Do for a key of another request, and for an old event.
func Find[Reply any](ctx context.Context, s *Store, operation string, once contract.Once) (reply Reply, found bool, err error) {
	return replies.Find[Reply](ctx, (*replies.Store)(s), operation, once)
}

// About says what the reply of [Do] is about, such as "patient/17", so that [Store.Forget] can erase the reply. A subject is any string,
// and belongs to the request's tenant. A reply about "user/" and an account's ID is also erased when that account is deleted.
//
// Call About in Do's function, with that function's context. It panics for any other context. Without a key, it has no effect.
func About(ctx context.Context, subjects ...string) { replies.About(ctx, subjects...) }

// Forget erases the stored replies that are [About] any of the subjects, for the tenant of ctx. A repeat of their requests then fails with
// status.Conflict "reply_erased", and does not run again.
//
// Call Forget in the transaction that deletes the data, after the DELETE. Outside a transaction, it begins and commits one. It fails under
// contract.ContextValue.All, because a subject may mean another row in each tenant.
func (s *Store) Forget(ctx context.Context, subjects ...string) error {
	return (*replies.Store)(s).Forget(ctx, subjects...)
}
