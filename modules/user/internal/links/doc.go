// Package links resets passwords and verifies addresses by mail. It is internal to the user module.
//
// [Queue] adds a row for each mail, in the transaction that causes the mail. [Worker] takes the rows one by one, creates the token and
// the text, and passes the mail to a sender. [Service] implements the contract's methods. A token exists only in memory and in the
// mail: the database has its digest.
//
// A request for a link does not read any account, so it does the same work for every address. Worker finds the account later,
// and also decides whether the link may lead to the host that the request has named.
//
// Mail has its own queue instead of using events, because the event log would keep email addresses and link tokens. Worker creates a new
// link token at each attempt to send a mail. The cost is that each replica sends only one mail at a time.
//
// An attempt that seems to have failed may still have delivered its mail. So the links of all attempts work, until they expire or until
// the mail server accepts a newer mail of the same kind; see link.go.
package links
