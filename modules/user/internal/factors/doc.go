// Package factors implements second factors: time-based codes, recovery codes and passkeys. It is internal to the user module.
//
// [Service] implements the contract's methods. It checks a factor, and leaves the session to core.SignIns. Whatever works only once,
// such as a code or a challenge, is used up in the transaction that stores the session, so of two replicas only one succeeds.
//
// A first step stores nothing: its state travels in a ticket of core.Tickets, so any replica can take the second step. The key of tickets
// is in the database. The secrets of time-based codes are therefore encrypted with [Keys], which are not, even inside a ticket.
package factors
