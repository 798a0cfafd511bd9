// Package replies stores the reply to a request under its idempotency key, and recognizes a repeat of that request. Authors use it through
// package idempotency.
//
//   - [Do] and [Find] (do.go) work on a [Store] (store.go), which has the table, the claims and the cleanup.
//   - A request (request.go) compares itself with the [Hashes] (hashes.go, trailer.go) of a stored reply. [History] (history.go) tells it
//     how other releases of the program have made the same call.
//   - key_sets.go keeps the keys of clients and of background work apart, and before_tenants.go finds the rows from before a module had
//     tenants.
//   - erase.go removes the content of a reply. [Store.Forget] (about.go) finds the replies by their tags, and [Store.EraseAccount]
//     (deleted_accounts.go) by their user.
//   - stored_work.go shows the replies to a deploy.
package replies
