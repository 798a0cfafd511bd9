// Package core holds the rules of the order module. It contains neither HTTP nor SQL. The package is internal to the module,
// and module authors can read it as an example.
//
// [Core] implements the contract:
//   - orders.go places, reads and changes orders, and validate.go checks a new one. A repeated request gets its first response, by
//     package idempotency.
//   - customers.go keeps a local record of users from their events, and cancels the orders of deleted users.
package core
