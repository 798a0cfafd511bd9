// Package eventstest has the conformance tests that every event backend must pass. It is for tests only, and for authors of a backend
// rather than of modules.
//
// A [Setup] provides a watermill Publisher and Subscriber, and a store. [Pubsub] tests the first two alone. [Path] tests the whole
// path from a commit to its effect, [Edges] crashes the process at each step of that path, and [Machine] runs random sequences of
// operations and faults. The [Features] declare how backends may differ, and the tests check both cases.
package eventstest
