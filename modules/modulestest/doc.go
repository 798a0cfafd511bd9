// Package modulestest helps module authors to test a module's contract and routes. It runs the modules in the test's process, with the
// real kernel and real storage. Test the rules inside a module with ordinary unit tests instead.
//
// [Start] runs modules in one [Mode], and [Each] repeats a test in every mode: with direct calls, with encoded calls, and with calls
// between nodes. Both give the test a [Node], with which it can:
//
//   - send HTTP requests with [Node.Do], and check the responses with [Reply.OK] and [Reply.Problem];
//   - call methods through [Client], and check their errors with [Refused];
//   - send inbound messages with [Node.Feed], and wait for events with [Node.AwaitEvents];
//   - read the modules' mails with [Node.Mails];
//   - simulate outages with [Node.Withdraw], [Node.WithdrawMail] and [Node.Restart].
//
// [Node.SignUp], [Node.SignUpAs] and [Node.SignIn] return access tokens for HTTP requests, and [As] gives a call a user. [Node.DoWithin]
// limits the calls that a request may cause. An [Option], such as [Settings] or [AlsoOnPostgres], configures the node.
//
// [Fake] replaces a module that the tested module calls. [Golden], [Generated] and [Portable] check a contract and a database schema
// without starting a node. docs/testing.md has examples.
package modulestest
