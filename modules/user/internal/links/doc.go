// Package links resets passwords and verifies addresses by mail. It is internal to the user module.
//
// [Queue] adds a row for each mail, in the transaction that causes the mail. [Worker] takes the rows one by one, creates the token and
// the text, and passes the mail to a sender. [Service] implements the contract's methods. A token exists only in memory and in the
// mail: the database has its digest.
//
// A request for a link does not read any account, so it does the same work for every address. Worker finds the account later.
package links
