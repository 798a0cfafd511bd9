// Package core holds the rules of the user module. It imports no transport and no database. The package is internal to the module, and
// module authors can read it as an example of a core with several subjects.
//
// Each subject has its own type, which implements some methods of the contract:
//   - [Accounts] creates, reads, changes and deletes accounts.
//   - [Passwords] replaces passwords.
//   - [Sessions] signs users in and out, and issues their tokens.
//   - [Roles] gives and takes roles.
//   - [Suspensions] suspends accounts and lets them back.
//   - [Importer] creates the accounts of another system.
//   - [APIKeys] manages the keys of programs.
//   - [SigningKeys] rotates the keys that sign access tokens.
//   - [Revocations] lists the tokens that have ended early, for gateways.
//
// [OrderTotals] handles the order module's events, and [AddressVerifier] serves the links that are sent by mail. [SignIns] and [Tickets]
// serve the packages factors and providers. [New] connects all parts.
//
// Each part reaches the database through a [Store] for its group of tables (store.go). When one transaction spans several parts, the
// part that begins it passes the tables on to the others.
//
// The authenticator checks passwords. It uses the wrongPasswordLimiter (attempts.go, expiries.go) against brute force, and the hasher
// (hasher.go, semaphore.go), which limits the memory and CPU time that hashes take. storedhash.go reads imported hashes, and email.go
// compares the spellings of an address.
//
// # Access to accounts
//
// A request for another user's account fails with PermissionDenied (403), whether or not the account exists. NotFound, which the order
// module uses to hide another user's order, is not needed here: every user knows their own ID, and only admins may list the others.
//
// A deleted account frees its email address. holon keeps nothing of the account, except the data that other modules hold for their own
// purposes.
//
// # Order totals
//
// The module counts orders from events alone. It keeps one row for each order, with the highest version that it has applied, and changes
// the account's totals by the difference between the old and the new row. Late, repeated, parked and replayed events therefore lead to
// the same totals. Events that arrive together share a transaction, which writes each account once, at its end (storage.Tally).
package core
