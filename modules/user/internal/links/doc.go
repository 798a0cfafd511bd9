// Package links resets passwords and verifies addresses by mail.
//
// Queue adds a row for each mail, in the transaction that causes it. Courier takes the rows one by one, makes the token and the
// text, and hands the mail to a sender. Service answers the contract's methods. A token exists only in memory and in the mail.
//
// A request for a link does not look at the accounts. Courier does that later, so the request does the same work for any address.
package links
