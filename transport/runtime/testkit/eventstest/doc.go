// Package eventstest tests event delivery as a whole, on a real database. It is for holon's own tests only.
//
// [Path] tests the whole path from a commit to its effect, [Edges] crashes the process at each step of that path, and [Machine] runs
// random sequences of operations and faults. A [Setup] provides the database.
package eventstest
